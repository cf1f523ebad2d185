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
	Service  storeapi.Store  // the store, without any wrapper that checks permissions
	Stopping context.Context // cancels background retries
	Running  *sync.WaitGroup // tracks background retries
	Logger   *slog.Logger

	logged logs.Throttle
}

// Revoke calls [storeapi.Store.Revoke]. If the store is unavailable, Revoke returns RevokeUnknown
// and retries in the background.
//
// It retries only attempts that certainly had no effect. Revoking the same grant twice could
// release a hold that the client has received in the response to another request.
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
