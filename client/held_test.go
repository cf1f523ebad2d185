package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

// world is a server, its store and a client, in virtual time.
type world struct {
	t       *testing.T
	network *network
	store   *memory.Store
	client  *client.Client
}

// inVirtualTime runs a test with its own world.
func inVirtualTime(t *testing.T, run func(t *testing.T, w *world)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		w := &world{t: t, network: newNetwork(), store: store(t)}
		w.network.serve(t, "one", w.store)
		w.client = w.network.client(t, "one")
		run(t, w)
		w.network.slow(0) // the last messages of the server must not outlast the test
	})
}

func (w *world) hold(options ...client.Option) *client.Held {
	w.t.Helper()
	held, err := w.client.Hold(w.t.Context(), holdfast.Keys("x"), options...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { held.Unlock(context.Background()) })
	return held
}

// holder returns the owner of the key in the store.
func (w *world) holder() string { return w.holderOf("x") }

func (w *world) holderOf(key string) string {
	w.t.Helper()
	state, err := w.store.Get(w.t.Context(), key)
	if err != nil {
		w.t.Fatal(err)
	}
	if len(state.Holders) == 0 {
		return ""
	}
	return state.Holders[0].UID
}

// wantHeld fails the test unless the client and the store agree that the key is held.
func (w *world) wantHeld(held *client.Held) {
	w.t.Helper()
	if held.Err() != nil || held.Context().Err() != nil || w.holder() != held.UID() {
		w.t.Fatalf("hold: %v, context: %v, holder: %q", held.Err(), held.Context().Err(), w.holder())
	}
}

// wantEnded fails the test unless the hold has ended on this side, for this reason.
func wantEnded(t *testing.T, held *client.Held, reason error) {
	t.Helper()
	select {
	case <-held.Context().Done():
	default:
		t.Fatal("the context has not ended")
	}
	if !errors.Is(held.Err(), reason) || !errors.Is(context.Cause(held.Context()), reason) {
		t.Fatalf("ended with %v, cause %v; want %v", held.Err(), context.Cause(held.Context()), reason)
	}
	if held.Context().Err() != context.Canceled {
		t.Fatalf("context: %v", held.Context().Err())
	}
}

func TestHoldLastsUntilUnlock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(3 * time.Second))
		for range 100 {
			time.Sleep(time.Second)
			w.wantHeld(held)
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantEnded(t, held, client.ErrUnlocked)
		if w.holder() != "" {
			t.Fatal("the key is still held")
		}
	})
}

func TestHoldIsExtendedAfterAThirdOfItsExp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		events, err := w.store.Watch(t.Context(), holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		w.hold(client.Exp(30 * time.Second))
		extended := 0
		for event, err := range events {
			if err != nil {
				t.Fatal(err)
			}
			if event.Type != holdfast.EventExtended {
				continue
			}
			extended++
			if at := time.Since(began); at != time.Duration(extended)*10*time.Second {
				t.Fatalf("extension %d came after %v", extended, at)
			}
			if extended == 5 {
				return
			}
		}
	})
}

// If renewals get no response, the context is canceled while the key is still locked on the server,
// but not much sooner than necessary.
func TestContextEndsBeforeTheHold(t *testing.T) {
	for _, exp := range []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second, time.Hour} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			held := w.hold(client.Exp(exp))
			time.Sleep(10 * exp)
			w.wantHeld(held)
			w.network.setCut(true)
			cut := time.Now()
			<-held.Context().Done()
			lasted := time.Since(cut)
			time.Sleep(exp / 20) // half of the margin in which the work must stop
			if w.holder() != held.UID() {
				t.Errorf("exp %v: the hold ended before its work could stop", exp)
			}
			if lasted < exp/2 || lasted >= exp {
				t.Errorf("exp %v: the context ended after %v", exp, lasted)
			}
			wantEnded(t, held, client.ErrLost)
			wantEnded(t, held, client.ErrNotExtended)
			if errors.Is(held.Err(), client.ErrEnded) || !strings.Contains(held.Err().Error(), "could not be extended in time: ") {
				t.Errorf("the error does not say why: %v", held.Err())
			}
			time.Sleep(exp)
			if w.holder() != "" {
				t.Error("the hold is still extended")
			}
			w.network.setCut(false)
		})
	}
}

// The TTL starts before the client receives the response.
func TestContextEndsBeforeTheHoldWithSlowAnswers(t *testing.T) {
	for _, held := range []time.Duration{0, 100 * time.Millisecond, 5 * time.Second, time.Minute, time.Minute + time.Second} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			w.network.setLatency(1500 * time.Millisecond)
			hold := w.hold(client.Exp(10 * time.Second))
			time.Sleep(held)
			w.wantHeld(hold)
			w.network.setCut(true)
			<-hold.Context().Done()
			if w.holder() != hold.UID() {
				t.Errorf("after %v: the hold ended before its context", held)
			}
			w.network.setCut(false)
		})
	}
}

func TestHoldSurvivesAShortOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(10 * time.Second))
		for range 10 {
			time.Sleep(5 * time.Second)
			w.network.setCut(true)
			time.Sleep(4 * time.Second)
			w.network.setCut(false)
			time.Sleep(5 * time.Second)
			w.wantHeld(held)
		}
	})
}

// A firewall or router has forgotten the connections and drops their packets. New connections
// reach the server.
func TestHoldSurvivesItsConnection(t *testing.T) {
	for _, exp := range []time.Duration{time.Second, 10 * time.Second, time.Hour} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			held := w.hold(client.Exp(exp))
			for range 3 {
				time.Sleep(2 * exp)
				w.network.sever()
				time.Sleep(2 * exp)
				w.wantHeld(held)
			}
		})
	}
}

// Over plain HTTP many idle connections may be dead.
func TestHoldSurvivesDeadIdleConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		transport := w.network.transport(t)
		transport.MaxIdleConnsPerHost = 100
		w.client = connectWith(t, client.Options{Transport: transport, Plain: true}, "one")
		held := w.hold(client.Exp(10 * time.Second))
		w.network.slow(time.Millisecond)
		together(t, 20, func(int) error {
			_, err := w.client.Check(t.Context(), []string{"x"})
			return err
		})
		w.network.sever()
		time.Sleep(time.Minute)
		w.wantHeld(held)
	})
}

// Left is the time until the context ends. Each extension renews it, and Trouble says why one
// has failed.
func TestLeftAndTrouble(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.client = connectWith(t, client.Options{Transport: w.network.transport(t), Plain: true}, "one") // a stream stays cut for longer
		held := w.hold(client.Exp(30 * time.Second))
		after := func(d, want time.Duration, trouble bool) {
			t.Helper()
			time.Sleep(d)
			if left := held.Left(); left != want || (held.Trouble() != nil) != trouble {
				t.Fatalf("%v is left, not %v; trouble: %v", left, want, held.Trouble())
			}
		}
		after(0, 27*time.Second, false)
		after(9*time.Second, 18*time.Second, false)
		after(2*time.Second, 26*time.Second, false) // it was extended at 10 s
		w.network.setCut(true)
		after(9*time.Second-1, 17*time.Second+1, false)
		after(6*time.Second+2, 11*time.Second-1, true) // an attempt from 20 to 26 s has failed
		w.network.setCut(false)
		after(3*time.Second-1, 25*time.Second, false) // the next one, at 27 s, has not
		held.Unlock(t.Context())
		after(0, 0, false)
	})
}

func TestErrNotExtendedContainsTheReason(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		transport := &mayLoseLeader{RoundTripper: w.network.transport(t)}
		w.client = connectWith(t, client.Options{Transport: transport, Plain: true}, "one")
		held := w.hold(client.Exp(10 * time.Second))
		transport.lost.Store(true)
		<-held.Context().Done()
		if err := held.Err(); !errors.Is(err, client.ErrNotExtended) || !strings.Contains(err.Error(), "there is no leader") {
			t.Errorf("ended with %v", err)
		}
		transport.lost.Store(false)
	})
}

// mayLoseLeader responds like a node without a leader while lost is set.
type mayLoseLeader struct {
	http.RoundTripper
	lost atomic.Bool
}

func (l *mayLoseLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	if !l.lost.Load() {
		return l.RoundTripper.RoundTrip(r)
	}
	const body = `{"error":"unavailable","message":"there is no leader"}`
	return &http.Response{StatusCode: 503, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// While the machine is suspended, the monotonic clock stops and no timer fires.
func TestHoldEndsWhileTheMachineIsSuspended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(10 * time.Second))
		synctest.Wait() // what extends it has seen how much time there is
		suspend(8 * time.Second)
		w.wantHeld(held)
		suspend(time.Second)
		if held.Context().Err() == nil {
			t.Fatal("the context has not ended")
		}
		wantEnded(t, held, client.ErrLost)

		held.Unlock(t.Context())
		held = w.hold(client.Exp(10 * time.Second))
		suspend(time.Hour)
		wantEnded(t, held, client.ErrNotExtended) // Done looks as well

		// A goroutine that only waits for Done is told soon.
		held.Unlock(t.Context())
		held = w.hold(client.Exp(10 * time.Second))
		done := held.Context().Done()
		time.Sleep(100 * time.Millisecond)
		suspend(time.Hour)
		woke := time.Now()
		<-done
		if took := time.Since(woke); took > 2*time.Second {
			t.Fatalf("it took %v", took)
		}
	})
}

func TestHoldIsRenewedWithinASecondOfWakingFromASuspend(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world) {
		const ttl = 5 * time.Minute
		// The client stops watching for suspends while it has no locks, and must start again.
		w.hold().Unlock(t.Context())
		time.Sleep(time.Minute)

		held := w.hold(client.Exp(ttl))
		time.Sleep(time.Minute)
		for i := range 5 {
			synctest.Wait() // the timer for the next renewal has started
			suspend(ttl / 3)
			time.Sleep(time.Second + 100*time.Millisecond) // the renewal may need a new connection
			if left, want := held.Left(), ttl-ttl/10-2*time.Second; left < want {
				t.Fatalf("after suspend %d, %v is left, want at least %v", i+1, left, want)
			}
		}
	})
}

func TestForcedReleaseEndsTheHoldAtTheNextExtension(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(9 * time.Second))
		w.store.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
		time.Sleep(3*time.Second + time.Millisecond)
		wantEnded(t, held, client.ErrLost)
		wantEnded(t, held, client.ErrEnded)
		if errors.Is(held.Err(), client.ErrNotExtended) || held.Left() != 0 {
			t.Errorf("%v, and %v is left", held.Err(), held.Left())
		}
		if !strings.Contains(held.Err().Error(), `"x"`) {
			t.Errorf("the error does not name the key: %v", held.Err())
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantEnded(t, held, client.ErrLost) // and not unlocked
	})
}

func TestForcedReleaseOfOneKeyEndsTheHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held, err := w.client.Hold(t.Context(), holdfast.Keys("x", "y"), client.Exp(9*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer held.Unlock(context.Background())
		w.store.Force(t.Context(), holdfast.ForceRequest{Key: "y"})
		time.Sleep(3*time.Second + time.Millisecond)
		wantEnded(t, held, client.ErrEnded)
		if !strings.Contains(held.Err().Error(), `"y"`) {
			t.Errorf("the error does not name the key: %v", held.Err())
		}
	})
}

// The client cannot tell when a waiting request was granted, so it counts the TTL from a later
// renewal.
func TestWaitDoesNotReduceTheExp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := w.hold(client.Exp(6 * time.Second))
		time.AfterFunc(time.Minute, func() { first.Unlock(context.Background()) })
		second := w.hold(client.Exp(6 * time.Second))
		w.wantHeld(second)
		time.Sleep(time.Minute)
		w.wantHeld(second)
		if second.UID() == first.UID() || second.Token("x").Version <= first.Token("x").Version {
			t.Fatalf("%s %v, then %s %v", first.UID(), first.Tokens(), second.UID(), second.Tokens())
		}
	})
}

func TestHoldFailsWhenExpIsShorterThanTheAnswers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.network.slow(100 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		held, err := w.client.Hold(ctx, holdfast.Keys("x"), client.Exp(time.Millisecond))
		if held != nil || !errors.Is(err, client.ErrEnded) {
			t.Errorf("got %v, %v", held, err)
		}
	})
}

func TestHoldWaitsAsLongAsRequested(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := w.hold(client.Note("nightly"))
		for _, wait := range []time.Duration{0, 5 * time.Second} {
			began := time.Now()
			held, err := w.client.Hold(t.Context(), holdfast.Keys("x"), client.Wait(wait))
			rejection, ok := errors.AsType[*holdfast.Error](err)
			if held != nil || !ok || rejection.Code != holdfast.CodeLocked ||
				rejection.Blockers[0].UID != first.UID() || rejection.Blockers[0].Note != "nightly" {
				t.Fatalf("got %v, %v", held, err)
			}
			if took := time.Since(began); took != wait {
				t.Fatalf("a wait of %v took %v", wait, took)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		_, err := w.client.Hold(ctx, holdfast.Keys("x"))
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Minute {
			t.Fatalf("at the end of ctx: %v after %v", err, time.Since(began))
		}
		rejection, ok := errors.AsType[*holdfast.Error](err)
		if !ok || rejection.Blockers[0].UID != first.UID() || !strings.Contains(err.Error(), first.UID()) {
			t.Errorf("the error does not name the holder: %v", err)
		}
		if state, _ := w.store.Get(t.Context(), "x"); len(state.Waiters) > 0 {
			t.Fatalf("waiters: %v", state.Waiters)
		}
	})
}

func TestHoldWaitsLongerThanMaxWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := holdfast.LockRequest{UID: "first", Keys: holdfast.Keys("x"), Exp: holdfast.MaxExp}
		if _, err := w.store.Lock(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		for _, after := range []time.Duration{20 * time.Hour, 40 * time.Hour} {
			time.AfterFunc(after, func() { w.store.Lock(context.Background(), first) }) // lives for another day
		}
		began := time.Now()
		held := w.hold()
		w.wantHeld(held)
		if took := time.Since(began); took.Round(time.Minute) != 64*time.Hour {
			t.Errorf("it took %v", took)
		}
	})
}

var errCanceled = errors.New("enough")

func TestContextEndsWithThatOfTheCaller(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancelCause(t.Context())
		held, err := w.client.Hold(ctx, holdfast.Keys("x"))
		if err != nil {
			t.Fatal(err)
		}
		cancel(errCanceled)
		if held.Context().Err() == nil || context.Cause(held.Context()) != errCanceled {
			t.Fatalf("cause: %v", context.Cause(held.Context()))
		}
		time.Sleep(time.Minute) // what has been begun may need the keys to its end
		if held.Err() != nil || w.holder() != held.UID() {
			t.Fatalf("hold: %v, holder: %q", held.Err(), w.holder())
		}
		if err := held.Unlock(ctx); err != nil {
			t.Fatalf("with the ctx that has ended: %v", err)
		}
		if w.holder() != "" {
			t.Fatal("the key is still held")
		}
	})
}

func TestUnlockIsHarmless(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		var none *client.Held
		if err := none.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		held := w.hold()
		for range 3 {
			go held.Unlock(t.Context())
		}
		for range 3 {
			if err := held.Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		again := w.hold(client.UID(held.UID()), client.Exp(time.Hour))
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.wantHeld(again)
		w.network.setCut(true)
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatalf("what is unlocked is unlocked: %v", err)
		}
		w.network.setCut(false)
	})
}

func TestFailedUnlockCanBeRepeated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(time.Hour))
		w.network.setCut(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := held.Unlock(ctx); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Fatalf("nobody answers, but unlock says %v", err)
		}
		wantEnded(t, held, client.ErrUnlocked)
		w.network.setCut(false)
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if w.holder() != "" {
			t.Fatal("the key is still held")
		}
	})
}

func TestTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held, err := w.client.Hold(t.Context(), []holdfast.Ask{{Key: "b"}, {Key: "a", Mode: holdfast.Shared, Limit: 3}})
		if err != nil {
			t.Fatal(err)
		}
		defer held.Unlock(context.Background())
		tokens := held.Tokens()
		if len(tokens) != 2 || tokens[0].Key != "b" || tokens[1].Key != "a" || tokens[0].Version == 0 {
			t.Fatalf("tokens: %v", tokens)
		}
		if held.Token("a") != tokens[1] || held.Token("b") != tokens[0] || held.Token("c") != (holdfast.Token{}) {
			t.Fatal("Token returns another token than Tokens")
		}
		tokens[0].Version = 0
		if held.Tokens()[0].Version == 0 {
			t.Fatal("the caller can change the tokens")
		}
	})
}

func TestInvalidHoldIsRefusedWithoutAServer(t *testing.T) {
	c := connect(t, "http://127.0.0.1:1") // no server is there
	for _, keys := range [][]holdfast.Ask{nil, holdfast.Keys("")} {
		if _, err := c.Hold(t.Context(), keys); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("keys %v: %v", keys, err)
		}
	}
	if _, err := c.Hold(t.Context(), holdfast.Keys("x"), client.Exp(-1)); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Errorf("exp -1: %v", err)
	}
}

// The retry's response does not show whether the first attempt released the keys.
func TestRepeatedUnlockIsNotALostHold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &script{lines: []line{isGranted, isReset, {status: 200, body: `{"unlocked":[]}`}}}
		c := connectWith(t, client.Options{Transport: s, Plain: true, Patience: -1}, "a")
		held, err := c.Hold(t.Context(), holdfast.Keys("x"))
		if err != nil {
			t.Fatal(err)
		}
		if held.Unlock(t.Context()) == nil {
			t.Fatal("the first unlock succeeded; want an error")
		}
		if err := held.Unlock(t.Context()); err != nil || held.Err() != client.ErrUnlocked {
			t.Errorf("%v, %v", err, held.Err())
		}
	})
}
