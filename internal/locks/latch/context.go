package latch

import "context"

type contextKey struct{}

// In adds a turn to the ctx of the call for which it was taken.
func (g *Guard) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, g)
}

// From returns the turn in a ctx; nil if there is none.
func FromContext(ctx context.Context) *Guard {
	g, _ := ctx.Value(contextKey{}).(*Guard)
	return g
}
