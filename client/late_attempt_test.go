package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
)

// lateNode delays its first lock request. The stream is silent meanwhile, so the client resends the
// request on a new stream, where it overtakes the first attempt.
type lateNode struct {
	storeapi.Store
	attempts atomic.Int32
	resume   chan struct{}
}

func (n *lateNode) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	if n.attempts.Add(1) == 1 {
		<-n.resume
	}
	return n.Store.StartLock(ctx, req)
}

// lockTwice requests x through a lateNode. The first attempt reaches the store when deliver is called.
func (w *world) lockTwice(wait time.Duration) (grant holdfast.Grant, deliver func(), err error) {
	node := &lateNode{Store: w.store, resume: make(chan struct{})}
	w.network.serve(w.t, "late", node)
	c := connectWith(w.t, client.Options{Transport: w.network.transport(w.t), Patience: -1}, "late")
	grant, err = c.Lock(w.t.Context(), holdfast.LockRequest{UID: "resent", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: wait})
	if got := node.attempts.Load(); got != 2 {
		w.t.Errorf("got %d attempts, want 2", got)
	}
	return grant, func() { close(node.resume); synctest.Wait() }, err
}

// wantCounts checks the number of owners and waiters of x.
func (w *world) wantCounts(owners, waiters int) {
	w.t.Helper()
	synctest.Wait()
	lock, err := w.store.Get(w.t.Context(), "x")
	if err != nil || len(lock.Holders) != owners || len(lock.Waiters) != waiters {
		w.t.Errorf("got %+v, %v; want %d owners and %d waiters", lock, err, owners, waiters)
	}
}

func TestLateAttemptOfARejectedRequestKeepsNoGrant(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold()
		_, deliver, err := w.lockTwice(900 * time.Millisecond)
		if holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("got %v, want CodeLocked", err)
		}
		deliver()
		w.wantCounts(1, 1)
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.wantCounts(0, 0)
	})
}

func TestLateAttemptLeavesTheQueueAfterTheGracePeriod(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.hold()
		_, deliver, _ := w.lockTwice(time.Minute)
		deliver()
		w.wantCounts(1, 1)
		time.Sleep(storeapi.DefaultGracePeriod)
		w.wantCounts(1, 0)
	})
}

func TestLateAttemptDoesNotRevokeTheGrantOfItsRetry(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		_, deliver, err := w.lockTwice(time.Minute)
		if err != nil {
			t.Error(err)
		}
		deliver()
		time.Sleep(time.Minute)
		w.wantCounts(1, 0)
	})
}

func TestLateAttemptDoesNotRelockAReleasedKey(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		grant, deliver, _ := w.lockTwice(time.Minute)
		if err := w.client.Release(t.Context(), "resent", grant.Tokens...); err != nil {
			t.Error(err)
		}
		deliver()
		w.wantCounts(0, 0)
	})
}
