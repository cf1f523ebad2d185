package latch

import "context"

type contextKey struct{}

// Attach returns a copy of ctx that carries g to the store operation for which it was enqueued.
func (g *Guard) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, g)
}

// FromContext returns the guard attached to ctx, or nil.
func FromContext(ctx context.Context) *Guard {
	g, _ := ctx.Value(contextKey{}).(*Guard)
	return g
}
