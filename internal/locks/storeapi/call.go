package storeapi

import "context"

// Call is a store operation that has been started and may not have finished. It is in one of three
// states:
//   - Receive is set. The store has accepted the operation, and the outcome is pending.
//   - Wait is set. The operation may block for a long time.
//   - Neither is set. Result is final.
//
// If Receive or Wait is set, the caller must call that function, directly or through [Call.Finish].
// It may pass a different context than the one that started the operation.
type Call[T any] struct {
	Result T // valid only if Receive and Wait are both nil

	// Receive waits for the store to process an operation that it has accepted. It never waits for
	// a lock to become free: if a lock request was queued, Receive returns a Call whose Wait field
	// is set. The store processes operations in the order in which it accepted them.
	Receive func(ctx context.Context) (Call[T], error)

	// Wait returns the final result, and may block for a long time. For a queued lock request, it
	// waits until the request is granted or fails. For an operation that the store could not start
	// without blocking, it runs the whole operation.
	Wait func(ctx context.Context) (T, error)
}

// Finish runs the remaining steps of c and returns the result. It must be called at most once.
func (c Call[T]) Finish(ctx context.Context) (T, error) {
	if c.Receive != nil {
		var err error
		if c, err = c.Receive(ctx); err != nil {
			return c.Result, err
		}
	}
	if c.Wait != nil {
		return c.Wait(ctx)
	}
	return c.Result, nil
}

// Do starts an operation and waits for its result. The start argument is a store's StartLock or
// StartUnlock method.
func Do[R, T any](ctx context.Context, start func(context.Context, R) (Call[T], error), req R) (T, error) {
	call, err := start(ctx, req)
	if err != nil {
		return call.Result, err
	}
	return call.Finish(ctx)
}

// Lazy returns a Call that does nothing until its Wait function runs call(ctx, req).
func Lazy[R, T any](call func(context.Context, R) (T, error), req R) Call[T] {
	return Call[T]{Wait: func(ctx context.Context) (T, error) { return call(ctx, req) }}
}
