package raftstore

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/raftsim"
)

// A leader that reaches no other node may already have been replaced.
func TestIsolatedLeaderAnswersNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		l := leader.running().asLeader()
		lock(t, l, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
		heal := w.cut(func(from, to int) bool { return from == leader.index || to == leader.index })
		answers := make(chan error, 6)
		for _, uid := range []string{"a", "b"} { // as calls of a stream
			req := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("x"), Exp: time.Minute}
			sent, _ := l.s.StartLock(context.Background(), req)
			go func() {
				if sent.Receive == nil {
					sent = storeapi.Lazy(l.Lock, req)
				}
				_, err := sent.Finish(context.Background())
				answers <- err
			}()
		}
		go func() { _, err := l.Check(context.Background(), []string{"x"}); answers <- err }()
		go func() {
			_, err := l.Extend(context.Background(), holdfast.ExtendRequest{UID: "a", Exp: time.Minute})
			answers <- err
		}()
		go func() {
			_, err := l.Lock(context.Background(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
			answers <- err
		}()
		go func() { // the key may now be free
			_, err := l.Lock(context.Background(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute})
			answers <- err
		}()
		for range cap(answers) {
			if err := <-answers; holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Errorf("answer: %v", err)
			}
		}
		heal()
		w.end()
	})
}

// The owner has already been told that the outcome is unknown.
func TestLateGrantIsRevoked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, true)
		s := w.leader().running()
		fast := w.nodes[0].onDisk(func(d *raftsim.Disk) { d.MaxWrite = 2*simPatience - 100*time.Millisecond }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
		granted, unknown := 0, 0
		for n := 0; unknown == 0 && n < 50; n++ {
			_, err := s.Lock(context.Background(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(fmt.Sprint(n)), Exp: time.Hour})
			if err == nil {
				granted++
			} else {
				unknown++
			}
		}
		fast()
		if unknown == 0 {
			t.Error("no answer was late")
		}
		time.Sleep(10 * time.Second)
		if held, _ := s.Count(context.Background()); held.Holds != granted {
			t.Errorf("%d grants were answered, and %d keys are held", granted, held.Holds)
		}
		w.end()
	})
}

// The owner extends all its holds in the meantime, and gets no response to the extension either.
func TestLateGrantIsRevokedAfterExtension(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, true)
		s := w.leader().running()
		fast := w.nodes[0].onDisk(func(d *raftsim.Disk) { d.MaxWrite = 2*simPatience - 100*time.Millisecond }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
		var unheard []string
		for n := range 20 {
			name := fmt.Sprint(n)
			var lockErr error
			var asked sync.WaitGroup
			asked.Go(func() {
				_, lockErr = s.Lock(context.Background(), holdfast.LockRequest{UID: name, Keys: holdfast.Keys(name), Exp: time.Hour})
			})
			time.Sleep(time.Millisecond)
			_, err := s.Extend(context.Background(), holdfast.ExtendRequest{UID: name, Exp: 2 * time.Hour})
			asked.Wait()
			if lockErr != nil && err != nil {
				unheard = append(unheard, name)
			}
		}
		fast()
		if len(unheard) == 0 {
			t.Error("no answer was late")
		}
		time.Sleep(10 * time.Second)
		for _, name := range unheard {
			if state, err := s.Get(context.Background(), name); err != nil || len(state.Holders) > 0 {
				t.Errorf("a hold remains that was never answered: %+v, %v", state, err)
			}
		}
		w.end()
	})
}
