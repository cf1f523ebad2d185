package latch

import "context"

type contextKey struct{}

// In adds a turn to the ctx of the call for which it was taken.
func (turn *Guard) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, turn)
}

// From returns the turn in a ctx; nil if there is none.
func FromContext(ctx context.Context) *Guard {
	turn, _ := ctx.Value(contextKey{}).(*Guard)
	return turn
}
