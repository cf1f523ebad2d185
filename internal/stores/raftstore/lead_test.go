package raftstore

import (
	"context"
	"errors"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/bubble"
)

// A node may lose the leadership before it begins to serve. Its table may then lack locks that the next leader has granted.
func TestNodeServesOnlyAfterItsBarrier(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		follower := w.nodes[(w.leader().index+1)%3].running()
		w.eventually("the follower has the first entry", func() bool { return follower.raft.AppliedIndex() > 0 })
		stop := follower.takeOver()
		time.Sleep(time.Second)
		if follower.leading.Load() {
			t.Error("the node serves as the leader, although raft has refused the barrier")
		}
		stop()
		w.end()
	})
}

// Only the first reason is reported.
func TestConflictingLogEndsNode(t *testing.T) {
	s := &Store{failed: make(chan error, 1)}
	s.leading.Store(true)
	s.failOnLogConflict(9, 5)
	s.fail(errors.New("another reason")) // only the first reason is reported
	if err := <-s.failed; err.Error() != "entries 5 to 9 of the log were never committed; restart this node" {
		t.Error(err)
	}
	if s.leading.Load() {
		t.Error("the node still leads")
	}
	if _, err := (replicatedLog{s}).Propose(t.Context(), table.Command{Op: table.RaiseVersion}); err == nil {
		t.Error("the node still accepts commands")
	}
}

var errGone = errors.New("gone")

// ended returns a canceled context.
func ended(t *testing.T) context.Context {
	ctx, leave := context.WithCancelCause(t.Context())
	leave(errGone)
	return ctx
}

// A read ends with its context, with the store or with the timeout.
func TestReadTimesOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &Store{reads: make(chan chan<- error, 9), peers: peers.New(peers.Options{}), options: Options{Timeout: time.Minute}, ctx: t.Context()}
		if err := (replicatedLog{s}).Verify(t.Context()); err == nil {
			t.Error("a node that does not lead answers")
		}
		s.leading.Store(true)
		began := time.Now()
		if err := (replicatedLog{s}).Verify(t.Context()); holdfast.ErrorCode(err) != holdfast.CodeUnavailable || time.Since(began) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		s.ctx = ended(t)
		if err := (replicatedLog{s}).Verify(t.Context()); err == nil || err.Error() != engine.ErrStopping().Error() {
			t.Errorf("after Close: %v", err)
		}
		s.ctx = t.Context()
		if err := (replicatedLog{s}).Verify(ended(t)); err != errGone {
			t.Errorf("after the end of ctx: %v", err)
		}
	})
}

// Raft completes no futures after its shutdown.
func TestWaitForRaftEndsWithContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		silent := make(unanswered)
		defer close(silent)
		if err := awaitFuture(ctx, func() unanswered { return silent }); err != context.DeadlineExceeded {
			t.Error(err)
		}
	})
}

type unanswered chan error

func (u unanswered) Error() error { return <-u }
