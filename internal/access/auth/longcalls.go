package auth

import (
	"context"
	"maps"
	"slices"
	"sync"

	"holdfast/internal/locks/storeapi"
)

// longCall is the context of a long-running call: a waiting lock request or a watch. It is canceled
// when the caller loses permission for the call.
type longCall struct {
	context.Context
	allowed func() error // returns an error if the caller no longer has permission for the call
	end     context.CancelCauseFunc
}

func (l *longCall) check() {
	if l.allowed() != nil {
		// Canceling with ErrMayReconnect makes the store keep the request's queue position, so that
		// the client can retry with a new access token.
		l.end(storeapi.ErrMayReconnect)
	}
}

// longCalls is the set of long-running calls in flight.
type longCalls struct {
	mu   sync.Mutex
	open map[*longCall]struct{}
}

// begin registers a long-running call and returns its context, along with a function that must be
// called when the call ends.
//
// The allowed argument is a function that checks the caller's permission. It runs immediately, and
// again after every change to the keyring. The returned context is canceled when that check fails
// or ctx is done.
func (all *longCalls) begin(ctx context.Context, allowed func() error) (_ *longCall, release func()) {
	l := &longCall{allowed: allowed}
	l.Context, l.end = context.WithCancelCause(ctx)
	all.mu.Lock()
	if all.open == nil {
		all.open = map[*longCall]struct{}{}
	}
	all.open[l] = struct{}{}
	all.mu.Unlock()
	l.check() // the keyring may have changed since the call was authorized
	return l, func() {
		all.mu.Lock()
		delete(all.open, l)
		all.mu.Unlock()
		l.end(nil)
	}
}

// check cancels the calls that are no longer permitted.
func (all *longCalls) check() {
	all.mu.Lock()
	open := slices.Collect(maps.Keys(all.open))
	all.mu.Unlock()
	for _, l := range open {
		l.check()
	}
}
