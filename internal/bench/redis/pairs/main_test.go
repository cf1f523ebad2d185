package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"holdfast/internal/bench"
	"holdfast/internal/test/redistest"
)

func TestOnlyOneHoldsAKeyAndOnlyItUnlocks(t *testing.T) {
	for name := range libraries {
		t.Run(name, func(t *testing.T) { testOwners(t, name) })
	}
}

func testOwners(t *testing.T, library string) {
	server := redistest.Start(t)
	db, err := libraries[library](t.Context(), server.Addr(), 2)
	if err != nil {
		t.Fatal(err)
	}
	defer db.close()
	c := &command{Exp: time.Hour, Poll: time.Millisecond}
	a, b := &owner{c, db, 0, "a"}, &owner{c, db, 1, "b"}
	ctx := t.Context()
	if err := a.Lock(ctx, "x"); err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if err := b.Lock(short, "x"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("both hold it: %v", err)
	}
	if err := b.Unlock(ctx, "x"); !errors.Is(err, bench.ErrNotHeld) {
		t.Errorf("one unlocked what the other holds: %v", err)
	}
	if left := server.Do("PTTL", "x"); len(left) != len("3600000") {
		t.Errorf("the lock lives for %s ms", left)
	}
	locked := make(chan error)
	go func() { locked <- b.Lock(ctx, "x") }()
	if err := a.Unlock(ctx, "x"); err != nil {
		t.Error(err)
	}
	if err := <-locked; err != nil {
		t.Error(err)
	}
}
