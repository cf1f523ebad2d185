package client_test

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// A serverless function is frozen between two calls, and a router forgets its connection without a word.
func TestFirstLockAfterAStandstillIsFast(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		lock := func(uid string) {
			t.Helper()
			began := time.Now()
			if err := w.client.Do(t.Context(), holdfast.Keys("x"), nothing, client.Note(uid)); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took >= time.Second {
				t.Errorf("%s: it took %v", uid, took)
			}
		}
		lock("first")
		time.Sleep(20 * time.Second)
		w.network.lose()
		suspend(10 * time.Minute)
		lock("after the standstill")
		lock("the next one")
	})
}

// The last responses arrived before the pause, but the client's heartbeat first notices them after
// it.
func TestAnswersBeforeAStandstillAreNoSignOfLife(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		if err := w.client.Do(t.Context(), holdfast.Keys("x"), nothing); err != nil {
			t.Fatal(err)
		}
		w.network.lose()
		suspend(10 * time.Minute)
		time.Sleep(16 * time.Second)
		began := time.Now()
		if err := w.client.Do(t.Context(), holdfast.Keys("x"), nothing); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took >= time.Second {
			t.Errorf("the first lock took %v", took)
		}
	})
}

// A working connection is kept after a pause.
func TestWorkingConnectionOutlastsAStandstill(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		lock := func() {
			if err := w.client.Do(t.Context(), holdfast.Keys("x"), nothing); err != nil {
				t.Fatal(err)
			}
		}
		lock()
		time.Sleep(20 * time.Second)
		suspend(10 * time.Minute)
		before := w.network.connections()
		lock()
		if after := w.network.connections(); after != before {
			t.Errorf("%d new connections", after-before)
		}
	})
}

// The program never closes these clients, such as one for each request of a web service.
func TestConnectionsWithoutCallsAndHoldsCloseByThemselves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(time.Hour))
		for range 50 {
			c, err := client.Options{Transport: w.network.transport(t)}.New("one")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Check(t.Context(), []string{"x"}); err != nil {
				t.Fatal(err)
			}
		}
		if n := w.network.open(); n != 51 {
			t.Fatalf("%d connections are open, want 51", n)
		}
		time.Sleep(2 * time.Minute)
		if n := w.network.open(); n != 1 {
			t.Errorf("%d connections are still open, want that of the client with a hold", n)
		}
		w.wantHeld(held)
		if err := w.client.Do(t.Context(), holdfast.Keys("y"), nothing); err != nil {
			t.Error(err)
		}
	})
}

func nothing(context.Context, []holdfast.Token) error { return nil }
