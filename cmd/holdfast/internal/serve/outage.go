package serve

import (
	"context"
	"sync/atomic"
	"time"
)

// outage tracks how long the store has been unable to serve requests.
type outage struct {
	since atomic.Pointer[time.Time] // start of the current outage, or nil
}

// watch calls canServe once per readyInterval and records the result, until ctx is done.
func (o *outage) watch(ctx context.Context, canServe func(context.Context) error) {
	for range every(ctx, readyInterval) {
		switch failed := whyNotReady(ctx, canServe) != ""; {
		case ctx.Err() != nil:
			return
		case failed:
			o.since.CompareAndSwap(nil, new(time.Now()))
		default:
			o.since.Store(nil)
		}
	}
}

// duration returns the length of the current outage, or 0 if there is none.
func (o *outage) duration() time.Duration {
	if since := o.since.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}
