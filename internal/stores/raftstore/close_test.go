package raftstore

import (
	"context"
	"errors"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/raftsim"
)

// An entry that was being written when the store closed may be applied at the next start.
func TestCommandInFlightAtCloseIsAnsweredAsUnknown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, true)
		n := w.leader()
		fast := n.onDisk(func(d *raftsim.Disk) { d.MaxWrite = 20 * simPatience }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
		first := n.running()
		answer := make(chan error, 1)
		go func() {
			_, err := first.Lock(context.Background(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
			answer <- err
		}()
		time.Sleep(time.Millisecond)
		n.stop(first)
		err := <-answer
		refusal, ok := errors.AsType[*holdfast.Error](err)
		if !ok || refusal.Code != holdfast.CodeUnavailable || !refusal.OutcomeUnknown {
			t.Errorf("answer: %v", err)
		}
		fast()
		n.start()
		if held, err := w.leader().running().Check(context.Background(), []string{"x"}); err != nil || !held {
			t.Errorf("the command in flight has no effect: %v", err)
		}
		w.end()
	})
}

// Close does not wait forever for a command that Raft never completes.
func TestStoreClosesWithoutAnswerFromRaft(t *testing.T) {
	s := open(t, t.TempDir())
	p := &proposal{cmd: table.Command{Op: table.Expire}, done: make(chan *outcome, 1)}
	b := newPendingEntry(1<<40, []*proposal{p}, func() {})
	s.entries.Store(b.number, b)
	s.running.Go(func() { s.result(p, <-p.done) })
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		s.failEntries()
		t.Error("Close does not return without an answer from raft")
	}
}
