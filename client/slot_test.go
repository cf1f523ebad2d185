package client_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
)

// slot holds a slot until the end of the test.
func (w *world) slot(slots int, options ...client.Option) (*client.Held, int) {
	w.t.Helper()
	held, number, err := w.client.Slot(w.t.Context(), "gpu", slots, options...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { held.Unlock(context.Background()) })
	return held, number
}

// lockDirectly locks keys in the store, as an owner that never extends its hold.
func (w *world) lockDirectly(exp time.Duration, asks ...holdfast.Ask) {
	w.t.Helper()
	if _, err := w.store.Lock(w.t.Context(), holdfast.LockRequest{UID: "other", Keys: asks, Exp: exp}); err != nil {
		w.t.Fatal(err)
	}
}

func TestSlotsAreDifferentForOwnersThatStartAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		numbers := make([]int, 4)
		together(t, len(numbers), func(i int) error {
			held, number, err := w.client.Slot(t.Context(), "gpu", len(numbers))
			if err == nil {
				t.Cleanup(func() { held.Unlock(context.Background()) })
			}
			numbers[i] = number
			return err
		})
		if slices.Sort(numbers); !slices.Equal(numbers, []int{0, 1, 2, 3}) {
			t.Errorf("got the slots %v, want each once", numbers)
		}
	})
}

// An hour is longer than the TTL of the seat and of the number.
func TestReleasedSlotGoesToTheNextOwnerAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first, _ := w.slot(2)
		w.slot(2)
		time.AfterFunc(time.Hour, func() { first.Unlock(context.Background()) })
		began := time.Now()
		held, number := w.slot(2)
		if number != 0 || time.Since(began) != time.Hour {
			t.Errorf("got slot %d after %v, want 0 after an hour", number, time.Since(began))
		}
		if token := held.Tokens()[0]; token.Key != "gpu/0" || token.Version <= first.Tokens()[0].Version {
			t.Errorf("the token %v of the next owner is not newer than %v", token, first.Tokens()[0])
		}
	})
}

// The owner may have died with a seat, or with a seat and a number.
func TestSlotOfADeadOwnerGoesToTheNextOne(t *testing.T) {
	seat := holdfast.Ask{Key: "gpu", Mode: holdfast.Shared, Limit: 1}
	for name, asks := range map[string][]holdfast.Ask{"seat": {seat}, "seat and number": {{Key: "gpu/0"}, seat}} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			w.lockDirectly(time.Minute, asks...)
			began := time.Now()
			held, _ := w.slot(1)
			if waited := time.Since(began); waited < time.Minute || waited > time.Minute+3*time.Second {
				t.Errorf("%s: got the slot after %v, want a minute", name, waited)
			}
			time.Sleep(time.Hour)
			if held.Err() != nil {
				t.Errorf("%s: %v", name, held.Err())
			}
		})
	}
}

func TestSlotWaitsForALockedNumber(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.lockDirectly(time.Hour, holdfast.Ask{Key: "gpu/0"})
		_, _, err := w.client.Slot(t.Context(), "gpu", 1, client.Wait(time.Minute), client.AtLeast(time.Hour))
		rejection, _ := errors.AsType[*holdfast.Error](err)
		if rejection == nil || rejection.Code != holdfast.CodeLocked || rejection.Blockers[0].Key != "gpu/0" {
			t.Errorf("got %v, want a refusal that names gpu/0", err)
		}
		if held, err := w.store.Check(t.Context(), []string{"gpu"}); held || err != nil {
			t.Errorf("after the refusal the seat is held: %t, %v", held, err)
		}
		if _, number := w.slot(2, client.Wait(0)); number != 1 {
			t.Errorf("got slot %d, want 1", number)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, _, err := w.client.Slot(ctx, "gpu", 2); !errors.Is(err, context.DeadlineExceeded) || holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("got %v, want the end of ctx and the refusal", err)
		}
	})
}

// wantLostBeforeNext cuts the client off from the server, and fails the test if the client still uses
// its hold when another owner gets the first key.
func (w *world) wantLostBeforeNext(held *client.Held) {
	w.t.Helper()
	w.network.setCut(true)
	defer w.network.setCut(false)
	key := held.Tokens()[0].Key
	next := holdfast.LockRequest{UID: "next", Keys: holdfast.Keys(key), Exp: time.Minute, Wait: time.Hour}
	if _, err := w.store.Lock(w.t.Context(), next); err != nil {
		w.t.Fatal(err)
	}
	if held.Err() == nil {
		w.t.Errorf("another owner has %s, but the client uses it for another %v", key, held.Left())
	}
}

func TestSlotIsLostBeforeTheNextOwnerGetsIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held, _ := w.slot(1)
		w.wantLostBeforeNext(held)
	})
}

// The hold of the seat ends on the server while its owner waits for a number.
func TestSlotSurvivesTheLossOfItsSeat(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.lockDirectly(time.Hour, holdfast.Ask{Key: "gpu/0"})
		time.AfterFunc(time.Minute, func() { w.store.Force(context.Background(), holdfast.ForceRequest{Key: "gpu"}) })
		began := time.Now()
		w.slot(1)
		if waited := time.Since(began); waited < time.Hour {
			t.Errorf("got the slot after %v, want an hour", waited)
		}
		synctest.Wait()
		time.Sleep(time.Minute)
		if _, _, err := w.client.Slot(t.Context(), "gpu", 1, client.Wait(0)); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("another owner got %v, want %s", err, holdfast.CodeLocked)
		}
	})
}

func TestSlotsMustBePositive(t *testing.T) {
	if _, _, err := connect(t, "http://localhost:1").Slot(t.Context(), "gpu", 0); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Errorf("got %v, want %s", err, holdfast.CodeInvalid)
	}
}

// The client's machine is suspended while it waits for a number. The server still has its seat.
func TestLostSeatIsNotExtended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.lockDirectly(2*time.Minute, holdfast.Ask{Key: "gpu/0"})
		time.AfterFunc(time.Minute, func() {
			if _, err := w.store.Extend(context.Background(), holdfast.ExtendRequest{UID: w.holderOf("gpu"), Exp: time.Minute}); err != nil {
				t.Error(err)
			}
			suspend(10 * time.Second)
		})
		held, _ := w.slot(1, client.UntilUnlock(), client.Wait(time.Hour))
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// numberGrantHook is a transport that calls onGrant before it delivers the first grant of gpu/0. It
// also delays withdrawals, so that the client's next lock request overtakes them.
type numberGrantHook struct {
	http.RoundTripper
	world   *world
	onGrant func()
	called  atomic.Bool
}

func (h *numberGrantHook) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/withdraw" {
		time.Sleep(time.Second)
	}
	response, err := h.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if r.URL.Path == "/lock" && h.world.holderOf("gpu/0") != "" && !h.called.Swap(true) {
		h.onGrant()
	}
	if err := r.Context().Err(); err != nil {
		response.Body.Close()
		return nil, err
	}
	return response, nil
}

// onNumberGrant runs a test against a server that confirms withdrawals, and against one that cannot.
// The test's hook function installs a client that calls onGrant; see numberGrantHook.
func onNumberGrant(t *testing.T, run func(t *testing.T, w *world, hook func(onGrant func()))) {
	for name, confirms := range map[string]bool{"withdrawal confirmed": true, "withdrawal not confirmed": false} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				var transport http.RoundTripper = w.network.transport(t)
				if !confirms {
					transport = earlierServer{transport}
				}
				run(t, w, func(onGrant func()) {
					hook := &numberGrantHook{RoundTripper: transport, world: w, onGrant: onGrant}
					w.client = connectWith(t, client.Options{Transport: hook, Plain: true}, "one")
				})
			})
		})
	}
}

// The grant of gpu/0 arrives so late that the client must confirm it. By then another owner holds
// that key, so the client cleans up its request and locks gpu/1 with the same uid.
func TestCleanupOfLostSlotKeepsTheNextSlot(t *testing.T) {
	for name, lost := range map[string][]string{"number lost": {"gpu/0"}, "number and seat lost": {"gpu/0", "gpu"}} {
		t.Run(name, func(t *testing.T) {
			onNumberGrant(t, func(t *testing.T, w *world, hook func(func())) {
				hook(func() {
					time.Sleep(4 * time.Second) // more than a third of the TTL
					for _, key := range lost {
						if _, err := w.store.Force(t.Context(), holdfast.ForceRequest{Key: key}); err != nil {
							t.Errorf("releasing %s by force: %v", key, err)
						}
					}
					w.lockDirectly(time.Hour, holdfast.Ask{Key: "gpu/0"})
				})
				held, number := w.slot(2, client.Wait(0))
				if number != 1 {
					t.Fatalf("got slot %d, want 1", number)
				}
				time.Sleep(time.Minute)
				for _, key := range []string{"gpu/1", "gpu"} {
					if holder := w.holderOf(key); holder != held.UID() {
						t.Errorf("%s is held by %q, want %q", key, holder, held.UID())
					}
				}
			})
		})
	}
}

func TestSlotCanceledDuringItsGrantLeavesNothingLocked(t *testing.T) {
	onNumberGrant(t, func(t *testing.T, w *world, hook func(func())) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		hook(func() {
			cancel()
			time.Sleep(2 * time.Second) // longer than the client waits for the outcome
		})
		if _, _, err := w.client.Slot(ctx, "gpu", 1, client.Exp(time.Hour)); !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want context.Canceled", err)
		}
		time.Sleep(time.Minute)
		for _, key := range []string{"gpu/0", "gpu"} {
			if holder := w.holderOf(key); holder != "" {
				t.Errorf("%s is held by %q, want it free", key, holder)
			}
		}
	})
}
