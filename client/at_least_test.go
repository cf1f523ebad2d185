package client_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// The clocks of three machines differ by more than the job takes.
func TestShortJobRunsOnce(t *testing.T) {
	const every, atLeast = time.Minute, 30 * time.Second
	for name, options := range map[string][]client.Option{
		"short exp":  {client.Exp(10 * time.Second)},
		"long exp":   {client.Exp(10 * time.Minute)},
		"bound hold": {client.Exp(10 * time.Minute), client.Bind()},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				options := append(options, client.Wait(0), client.AtLeast(atLeast))
				var runs atomic.Int32
				var machines sync.WaitGroup
				for machine := range 3 {
					locks := w.network.client(t, "one")
					machines.Go(func() {
						time.Sleep(time.Duration(machine) * 2 * time.Second)
						for range 60 {
							err := locks.Do(t.Context(), holdfast.Keys("x"), func(context.Context, []holdfast.Token) error {
								runs.Add(1)
								return nil
							}, options...)
							if err != nil && holdfast.ErrorCode(err) != holdfast.CodeLocked {
								t.Error(err)
							}
							time.Sleep(every)
						}
					})
				}
				machines.Wait()
				if runs.Load() != 60 {
					t.Errorf("the job ran %d times in an hour; want 60 times", runs.Load())
				}
			})
		})
	}
}

// The test takes the options from the guide's description of AtLeast, so it adds none that a reader
// would omit.
func TestGuideNamesTheOptionsThatPreventARepeatedRun(t *testing.T) {
	page, err := os.ReadFile("../docs/go.md")
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile("(?m)^\\| `client.AtLeast.*").FindString(string(page))
	options := []client.Option{client.AtLeast(30 * time.Second)}
	if strings.Contains(row, "`client.Wait(0)`") {
		options = append(options, client.Wait(0))
	}
	inVirtualTime(t, func(t *testing.T, w *world) {
		runs := 0
		for range 3 {
			err := w.network.client(t, "one").Do(t.Context(), holdfast.Keys("x"), func(context.Context, []holdfast.Token) error {
				runs++
				return nil
			}, options...)
			if err != nil && holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Error(err)
			}
			time.Sleep(2 * time.Second) // the next machine's clock is this much slower
		}
		if runs != 1 {
			t.Errorf("the job ran %d times with the options in %q; want once", runs, row)
		}
	})
}

func TestKeyIsFreeWhenItsTimeHasPassed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		for _, exp := range []time.Duration{10 * time.Second, time.Hour} {
			held := w.hold(client.AtLeast(time.Minute), client.Exp(exp))
			time.Sleep(20 * time.Second)
			if err := held.Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantEnded(t, held, client.ErrUnlocked)
			time.Sleep(39 * time.Second)
			if w.holder() == "" {
				t.Error("the key is free too early")
			}
			if time.Sleep(2 * time.Second); w.holder() != "" {
				t.Errorf("exp of %v: the key is still locked", exp)
			}
		}
		held := w.hold(client.AtLeast(time.Minute))
		w.store.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
		if held.Unlock(t.Context()); !errors.Is(held.Err(), client.ErrEnded) {
			t.Errorf("a hold that was released by force ended with %v", held.Err())
		}
		if _, err := w.client.Hold(t.Context(), holdfast.Keys("x"), client.AtLeast(-1)); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("a negative time: %v", err)
		}
	})
}

// The server is stalled when the job finishes, so the final renewal is retried in the background.
func TestAtLeastOutlastsAStandstill(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.AtLeast(time.Minute), client.Exp(10*time.Second))
		w.network.standStill("one")
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		if err := held.Unlock(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Unlock: %v", err)
		}
		time.Sleep(time.Second)
		w.network.standStill("")
		time.Sleep(50 * time.Second)
		if w.holder() == "" {
			t.Error("the key is free too early")
		}
	})
}

// An owner with an explicit uid that locks the key again within the AtLeast period is granted the
// same version.
func TestNextHoldOfAnOwnerOutlastsTheTimeOfTheFirst(t *testing.T) {
	const atLeast = 5 * time.Second
	nothing := func(context.Context, []holdfast.Token) error { return nil }
	for name, first := range map[string]func(t *testing.T, w *world){
		"Hold": func(t *testing.T, w *world) {
			if err := w.hold(client.UID("me"), client.AtLeast(atLeast)).Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		},
		"Unlock without an answer": func(t *testing.T, w *world) {
			held := w.hold(client.UID("me"), client.AtLeast(atLeast), client.Exp(time.Hour))
			w.unlockUnanswered(held)
		},
		"Once": func(t *testing.T, w *world) {
			failed := errors.New("failed")
			fail := func(context.Context, []holdfast.Token) error { return failed }
			if _, err := w.client.Once(t.Context(), "x", time.Hour, fail, client.UID("me"), client.AtLeast(atLeast)); err != failed {
				t.Error(err)
			}
		},
	} {
		for next, again := range map[string]func(t *testing.T, w *world){
			"Hold": func(t *testing.T, w *world) {
				held := w.hold(client.UID("me"))
				time.Sleep(2 * atLeast)
				w.wantHeld(held)
				if err := held.Unlock(t.Context()); err != nil || w.holder() != "" {
					t.Errorf("Unlock: %v; holder: %q", err, w.holder())
				}
			},
			"short Hold": func(t *testing.T, w *world) {
				if err := w.hold(client.UID("me")).Unlock(t.Context()); err != nil || w.holder() != "me" {
					t.Errorf("Unlock: %v; holder: %q, before the time of the first hold has passed", err, w.holder())
				}
				if time.Sleep(atLeast + time.Second); w.holder() != "" {
					t.Error("the key stays locked")
				}
			},
			"Lock": func(t *testing.T, w *world) {
				if _, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Exp: time.Hour}); err != nil {
					t.Fatal(err)
				}
				if time.Sleep(2 * atLeast); w.holder() != "me" {
					t.Error("the key is free")
				}
			},
		} {
			t.Run(name+", then "+next, func(t *testing.T) {
				onEachTransport(t, func(t *testing.T, w *world) {
					first(t, w)
					time.Sleep(time.Second)
					again(t, w)
				})
			})
		}
	}
	t.Run("request in flight", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, w *world) {
			first := w.hold(client.UID("me"), client.AtLeast(atLeast), client.Exp(time.Hour))
			other, err := w.client.Hold(t.Context(), holdfast.Keys("y"))
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(time.Second, func() { first.Unlock(t.Context()) })
			time.AfterFunc(2*atLeast, func() { other.Unlock(t.Context()) })
			both, err := w.client.Hold(t.Context(), holdfast.Keys("x", "y"), client.UID("me"))
			if err != nil {
				t.Fatal(err)
			}
			defer both.Unlock(context.Background())
			if both.Token("x") != first.Token("x") {
				t.Error("the key was unlocked while its owner asked for it")
			}
			time.Sleep(time.Minute)
			w.wantHeld(both)
		})
	})
	t.Run("nested Do", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, w *world) {
			for _, work := range []time.Duration{2 * atLeast, 0} {
				if err := w.client.Do(t.Context(), holdfast.Keys("x"), func(ctx context.Context, _ []holdfast.Token) error {
					err := w.client.Do(ctx, holdfast.Keys("x", "y"), nothing, client.UID("me"), client.AtLeast(atLeast))
					time.Sleep(work)
					if w.holder() != "me" {
						t.Error("the key of the outer work is free")
					}
					return err
				}, client.UID("me")); err != nil {
					t.Error(err)
				}
				if free := w.holder() == ""; free != (work > atLeast) {
					t.Errorf("after %v: free: %t", work, free)
				}
			}
		})
	})
	t.Run("Lead", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, w *world) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var leaders atomic.Int32
			var candidates sync.WaitGroup
			for _, name := range []string{"a", "b"} {
				election := w.network.client(t, "one").Election("x", client.UID(name), client.AtLeast(atLeast))
				work := time.Second // then longer than atLeast
				candidates.Go(func() {
					election.Lead(ctx, func(ctx context.Context, _ holdfast.Token) error {
						if leaders.Add(1) > 1 {
							t.Error("there are two leaders")
						}
						defer leaders.Add(-1)
						select {
						case <-time.After(work):
						case <-ctx.Done():
						}
						work = 2 * atLeast
						return nil
					})
				})
			}
			candidates.Wait()
		})
	})
}

// An owner's first Unlock ends its other holds, even if AtLeast keeps the keys locked.
func TestAtLeastOfOneHoldCountsForAllOfItsOwner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		const atLeast = 5 * time.Second
		for _, options := range [][2][]client.Option{{{client.AtLeast(atLeast)}, nil}, {nil, {client.AtLeast(atLeast)}}} {
			one := w.hold(append(options[0], client.UID("me"))...)
			two := w.hold(append(options[1], client.UID("me"))...)
			if err := one.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
			wantEnded(t, two, client.ErrUnlocked)
			if w.holder() != "me" {
				t.Error("the key is free too early")
			}
			if time.Sleep(atLeast + time.Second); w.holder() != "" {
				t.Error("the key stays locked")
			}
		}
	})
}

// The server stalls briefly when the job finishes.
func TestKeyIsFreeInTimeAfterAnUnlockWithoutAnAnswer(t *testing.T) {
	for name, options := range map[string][]client.Option{"long exp": nil, "bound hold": {client.Bind()}} {
		t.Run(name, func(t *testing.T) {
			onEachTransport(t, func(t *testing.T, w *world) {
				held := w.hold(append(options, client.AtLeast(time.Minute), client.Exp(time.Hour))...)
				w.unlockUnanswered(held)
				if time.Sleep(59 * time.Second); w.holder() == "" {
					t.Error("the key is free too early")
				}
				if time.Sleep(4 * time.Second); w.holder() != "" {
					t.Error("the key stays locked")
				}
			})
		})
	}
}

// unlockUnanswered unlocks held while the server is briefly stalled.
func (w *world) unlockUnanswered(held *client.Held) {
	w.network.standStill("one")
	ctx, cancel := context.WithTimeout(w.t.Context(), 0)
	defer cancel()
	if err := held.Unlock(ctx); err == nil {
		w.t.Error("Unlock succeeded without a server")
	}
	w.network.standStill("")
}
