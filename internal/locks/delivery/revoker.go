package delivery

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/logs"
	"holdfast/internal/platform/timing"
)

const (
	revokeTimeout       = time.Minute // how long to retry while the store is unavailable
	revokeRetryInterval = 250 * time.Millisecond
)

// Revoker revokes grants that the store has already returned. Its exported fields must be set
// before first use. It is safe for concurrent use.
type Revoker struct {
	Service  storeapi.Store  // must bypass access control
	Stopping context.Context // cancels background retries
	Running  *sync.WaitGroup // tracks background retries
	Logger   *slog.Logger

	logged logs.Throttle
}

// Revoke calls [storeapi.Store.Revoke]. If the store is unavailable, it retries in the background
// and returns RevokeUnknown. It never retries after an unknown outcome, because a second revocation
// could release a hold that another response delivered.
func (r *Revoker) Revoke(uid string, tokens []holdfast.Token) storeapi.RevokeResult {
	ctx, cancel := context.WithTimeout(context.Background(), revokeTimeout)
	result, err := r.Service.Revoke(ctx, uid, tokens)
	if !isRetryable(err) {
		cancel()
		r.log(err)
		return result
	}
	r.Running.Go(func() {
		defer cancel()
		for isRetryable(err) && timing.Sleep(r.Stopping, revokeRetryInterval) && ctx.Err() == nil {
			_, err = r.Service.Revoke(ctx, uid, tokens)
		}
		r.log(err)
	})
	return storeapi.RevokeUnknown
}

// isRetryable reports whether err means that the store was unavailable and certainly did not revoke
// the grant.
func isRetryable(err error) bool {
	return holdfast.ErrorCode(err) == holdfast.CodeUnavailable && storeapi.HadNoEffect(err)
}

func (r *Revoker) log(err error) {
	if err != nil && r.logged.Allow() {
		r.Logger.Warn("the locks of a disconnected client may remain held until their TTL expires", "error", err)
	}
}
