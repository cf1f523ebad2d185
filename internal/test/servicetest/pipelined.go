package servicetest

import (
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// CallStyles lists the styles in which a store can start a call. Each value is a function that
// wraps an in-memory store so that it uses that style. The "non-blocking" style leaves the store
// unchanged.
var CallStyles = map[string]func(storeapi.Store) storeapi.Store{
	"non-blocking": func(s storeapi.Store) storeapi.Store { return s },
	"pipelined":    func(s storeapi.Store) storeapi.Store { return Pipelined{s} },
	"goroutines":   func(s storeapi.Store) storeapi.Store { return Slow{Pipelined{s}} },
}

// Pipelined wraps a store so that it accepts every valid lock and unlock immediately, but executes
// it only when Receive is called.
type Pipelined struct{ storeapi.Store }

func (s Pipelined) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	if _, err := req.Normal(); err != nil {
		return storeapi.Call[holdfast.Grant]{}, err
	}
	return storeapi.Call[holdfast.Grant]{Receive: func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
		return s.Store.StartLock(ctx, req)
	}}, nil
}

func (s Pipelined) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	if _, err := req.Normal(); err != nil {
		return storeapi.Call[[]string]{}, err
	}
	return storeapi.Call[[]string]{Receive: func(ctx context.Context) (storeapi.Call[[]string], error) {
		return s.Store.StartUnlock(ctx, req)
	}}, nil
}

// Slow wraps a store so that a lock or unlock does nothing until the call's Wait function runs.
type Slow struct{ Pipelined }

func (s Slow) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func (s Slow) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	return storeapi.Lazy(s.Unlock, req), nil
}
