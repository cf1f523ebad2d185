package storeapi

import "context"

// Call is a call that has begun. If it has one of the functions, that function returns the answer, and must be called. Its
// ctx may differ from the one with which the call has begun.
type Call[T any] struct {
	Result T // if there is no function

	// Receive waits for a call that the service has accepted. It returns soon, after those of the calls accepted before, and
	// leaves a Lock that is queued to Wait.
	Receive func(ctx context.Context) (Call[T], error)

	// Wait waits in the queue, or carries out a call that the service could not accept at once.
	Wait func(ctx context.Context) (T, error)
}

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

// Do begins a call with StartLock or StartUnlock of a store, and waits for its answer.
func Do[R, T any](ctx context.Context, start func(context.Context, R) (Call[T], error), req R) (T, error) {
	call, err := start(ctx, req)
	if err != nil {
		return call.Result, err
	}
	return call.Finish(ctx)
}

// Later returns a Call that has not begun: all of it is left to Wait.
func Lazy[R, T any](call func(context.Context, R) (T, error), req R) Call[T] {
	return Call[T]{Wait: func(ctx context.Context) (T, error) { return call(ctx, req) }}
}
