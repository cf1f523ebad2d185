package wire

import (
	"context"
	"sync/atomic"
)

type lostResponseKey struct{}

// TrackLostResponses returns a context for client calls that [HasLostResponse] can query.
func TrackLostResponses(ctx context.Context) context.Context {
	return context.WithValue(ctx, lostResponseKey{}, new(atomic.Bool))
}

// NoteLostResponse records that an attempt with ctx has failed, but may have taken effect. It does
// nothing unless ctx is derived from [TrackLostResponses].
func NoteLostResponse(ctx context.Context) {
	if lost, ok := ctx.Value(lostResponseKey{}).(*atomic.Bool); ok {
		lost.Store(true)
	}
}

// HasLostResponse reports whether [NoteLostResponse] was called for ctx or a context derived from
// it. If so, the response to a later attempt may describe the effect of the failed attempt.
func HasLostResponse(ctx context.Context) bool {
	lost, ok := ctx.Value(lostResponseKey{}).(*atomic.Bool)
	return ok && lost.Load()
}
