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
	revokeTimeout       = time.Minute // how long a revocation is repeated while the store can do nothing, such as without a leader
	revokeRetryInterval = 250 * time.Millisecond
)

// Revoker revokes grants after they were answered. Its fields must be set before the first call.
type Revoker struct {
	Service  storeapi.Store  // without access control
	Stopping context.Context // ends the repetitions
	Running  *sync.WaitGroup // counts the repetitions
	Logger   *slog.Logger

	logged logs.Throttle
}

// Revoke revokes a grant, as [storeapi.Store] says. While the store can do nothing, it repeats that in the background, but
// never after an unknown outcome: a second revocation could end a hold that another answer delivers.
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

// hasDoneNothing reports whether the store was unavailable, and certainly has not revoked the grant.
func isRetryable(err error) bool {
	return holdfast.ErrorCode(err) == holdfast.CodeUnavailable && storeapi.HadNoEffect(err)
}

func (r *Revoker) log(err error) {
	if err != nil && r.logged.Allow() {
		r.Logger.Warn("the locks of a client that has disconnected may last until their time to live has ended", "error", err)
	}
}
