package client_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/needs"
)

// A program unlocks many holds during an outage. Together, the unlocks take no longer than one.
func TestProgramEndsInTimeWithoutAServer(t *testing.T) {
	needs.Integration(t)
	const holds, exp = 20, 10 * time.Second
	for name, test := range map[string]struct {
		ctx    func(context.Context) (context.Context, context.CancelFunc)
		within time.Duration
	}{
		"ctx goes on": {context.WithCancel, exp},
		"ctx is cancelled": {func(ctx context.Context) (context.Context, context.CancelFunc) {
			c, f := context.WithCancel(ctx)
			f()
			return c, f
		}, 5 * time.Second},
		"ctx has timed out": {func(ctx context.Context) (context.Context, context.CancelFunc) { return context.WithTimeout(ctx, 0) }, 100 * time.Millisecond},
	} {
		for outage, begin := range map[string]func(*network){
			"standing still": func(n *network) { n.standStill("one") },
			"unreachable":    func(n *network) { n.setCut(true) },
		} {
			for call, release := range releases {
				t.Run(fmt.Sprintf("%s, %s, %s", call, name, outage), func(t *testing.T) {
					onEachTransport(t, func(t *testing.T, w *world) {
						held := make([]*client.Held, holds)
						for i := range held {
							var err error
							if held[i], err = w.client.Hold(t.Context(), holdfast.Keys(fmt.Sprint("shard/", i)), client.Exp(exp)); err != nil {
								t.Fatal(err)
							}
							defer held[i].Unlock(context.Background())
						}
						begin(w.network)
						within := test.within
						if call == "Client.Unlock" && name == "ctx goes on" {
							within = defaultPatience + 5*time.Second // the client does not know when they expire
						}
						ctx, cancel := test.ctx(t.Context())
						defer cancel()
						began := time.Now()
						for _, h := range held {
							if err := release(ctx, w.client, h); err == nil {
								t.Error("an unlock succeeded without a server")
							}
						}
						if took := time.Since(began); took > within+within/10+100*time.Millisecond {
							t.Errorf("it took %v; want about %v", took, within)
						}
						w.network.standStill("")
						w.network.setCut(false)
					})
				})
			}
		}
	}
}

// The server may have been restarted, and given the hold its full time again.
func TestUnlockIsSentAfterTheHoldMustHaveExpired(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(time.Minute))
		suspend(time.Hour) // of this machine, not of the server's
		wantEnded(t, held, client.ErrNotExtended)
		if err := held.Unlock(t.Context()); err != nil || w.holder() != "" {
			t.Errorf("Unlock: %v; holder: %q", err, w.holder())
		}
	})
}

// A program is stopped just when its server, or the connection, has gone without a word.
func TestUnlockAfterACancellationNeedsNotOneConnection(t *testing.T) {
	silences := map[string]func(*network){
		"server":     func(n *network) { n.standStill("one") },
		"connection": func(n *network) { n.sever() },
	}
	for _, plain := range []bool{false, true} {
		for what, begin := range silences {
			try := func(name string, release func(context.Context, *client.Client, *client.Held) error, atLeast time.Duration) {
				t.Run(fmt.Sprintf("%s, plain: %t, %s", what, plain, name), func(t *testing.T) {
					inVirtualTime(t, func(t *testing.T, w *world) {
						w.network.serve(t, "two", w.store)
						w.client = connectWith(t, client.Options{Transport: w.network.transport(t), Plain: plain}, "one", "two")
						held := w.hold(client.Exp(10*time.Second), client.AtLeast(atLeast))
						begin(w.network)
						ctx, cancel := context.WithCancel(t.Context())
						cancel()
						release(ctx, w.client, held)
						w.client.Close()
						state, err := w.store.Get(t.Context(), "x")
						if err != nil {
							t.Fatal(err)
						}
						if atLeast == 0 && len(state.Holders) > 0 || atLeast > 0 && state.Holders[0].Exp < atLeast-10*time.Second {
							t.Errorf("if the process ends now, the key stays in this state: %+v", state)
						}
						w.network.standStill("")
					})
				})
			}
			for name, release := range releases {
				try(name, release, 0)
			}
			try("AtLeast", releases["Held.Unlock"], time.Minute)
		}
	}
}

func TestUnlockGoesOnAfterCloseInTheBackground(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(time.Hour))
		w.network.standStill("one")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := held.Unlock(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Unlock: %v; want the end of ctx", err)
		}
		w.client.Close()
		time.Sleep(10 * time.Second)
		w.network.standStill("")
		time.Sleep(20 * time.Second)
		if w.holder() != "" {
			t.Error("the key stays locked")
		}
	})
}

// That is also so if the holds would last for long, or have to stay locked.
func TestManyUnlocksTakeNoLongerThanOneWithoutAServer(t *testing.T) {
	const holds = 20
	for name, test := range map[string]struct {
		options   []client.Option
		patience  time.Duration
		cancelled bool
		release   string // one of releases; empty for Held.Unlock
		within    time.Duration
	}{
		"long exp":              {options: []client.Option{client.Exp(time.Hour)}, within: defaultPatience},
		"long exp, asked once":  {options: []client.Option{client.Exp(time.Hour)}, patience: -1, within: defaultPatience},
		"tokens, asked once":    {options: []client.Option{client.Exp(time.Hour)}, patience: -1, release: "Client.Unlock", within: defaultPatience},
		"at least":              {options: []client.Option{client.AtLeast(time.Minute)}, within: 10 * time.Second},
		"at least, long exp":    {options: []client.Option{client.AtLeast(time.Minute), client.Exp(time.Hour)}, within: defaultPatience},
		"at least, cancelled":   {options: []client.Option{client.AtLeast(time.Minute)}, cancelled: true, within: 5 * time.Second},
		"long exp, cancelled":   {options: []client.Option{client.Exp(time.Hour)}, cancelled: true, within: 5 * time.Second},
		"both, cancelled":       {options: []client.Option{client.AtLeast(time.Minute), client.Exp(time.Hour)}, cancelled: true, within: 5 * time.Second},
		"chosen uid, cancelled": {options: []client.Option{client.AtLeast(time.Minute), client.UID("me")}, cancelled: true, within: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				w.client = connectWith(t, client.Options{Transport: w.network.transport(t), Patience: test.patience}, "one")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				held := make([]*client.Held, holds)
				for i := range held {
					var err error
					if held[i], err = w.client.Hold(ctx, holdfast.Keys(fmt.Sprint("shard/", i)), test.options...); err != nil {
						t.Fatal(err)
					}
				}
				w.network.standStill("one")
				if test.cancelled {
					cancel()
				}
				began := time.Now()
				for _, h := range held {
					if err := releases[cmp.Or(test.release, "Held.Unlock")](ctx, w.client, h); err == nil {
						t.Error("an unlock succeeded without a server")
					}
				}
				if took := time.Since(began); took > test.within+200*time.Millisecond {
					t.Errorf("it took %v; want about %v", took, test.within)
				}
				w.network.standStill("")
			})
		})
	}
}

// releases are the ways to unlock a key.
var releases = map[string]func(context.Context, *client.Client, *client.Held) error{
	"Held.Unlock": func(ctx context.Context, _ *client.Client, h *client.Held) error { return h.Unlock(ctx) },
	"Client.Unlock": func(ctx context.Context, c *client.Client, h *client.Held) error {
		_, err := c.Unlock(ctx, holdfast.UnlockRequest{UID: h.UID(), Tokens: h.Tokens()})
		return err
	},
}

// A program that is stopped ends when its last call returns.
func TestUnlockWaitsForItsAnswerAfterACancellation(t *testing.T) {
	for name, release := range releases {
		for _, after := range []time.Duration{0, 100 * time.Millisecond} {
			t.Run(fmt.Sprintf("%s, cancelled after %v", name, after), func(t *testing.T) {
				onEachTransport(t, func(t *testing.T, w *world) {
					held := w.hold(client.Exp(time.Hour))
					w.network.slow(800 * time.Millisecond)
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					if after == 0 {
						cancel()
					} else {
						time.AfterFunc(after, cancel)
					}
					err := release(ctx, w.client, held)
					if name == "Client.Unlock" && errors.Is(err, context.Canceled) {
						err = nil // it says so all the same
					}
					if err != nil || w.holder() != "" {
						t.Errorf("%v; holder: %q", err, w.holder())
					}
				})
			})
		}
	}
}

// An unlock that gets no response shortens later ones only if they follow immediately and no server
// has responded in between.
func TestUnlockHasItsTimeAfterAnOutage(t *testing.T) {
	for name, release := range releases {
		for back, test := range map[string]struct{ outage, later time.Duration }{
			"just back":        {2 * time.Minute, 0},
			"still busy":       {30 * time.Second, 3 * time.Second}, // with the unlocks of the outage
			"back in a moment": {20 * time.Second, -time.Second},
		} {
			t.Run(name+", "+back, func(t *testing.T) {
				onEachTransport(t, func(t *testing.T, w *world) {
					held := w.hold(client.Exp(time.Hour))
					ctx, cancel := context.WithTimeout(t.Context(), 0)
					defer cancel()
					var others []*client.Held
					for i := range 50 {
						other, err := w.client.Hold(t.Context(), holdfast.Keys(fmt.Sprint("shard/", i)), client.Exp(time.Hour))
						if err != nil {
							t.Fatal(err)
						}
						others = append(others, other)
					}
					w.network.standStill("one")
					for _, other := range others {
						if err := other.Unlock(ctx); err == nil {
							t.Error("an unlock succeeded without a server")
						}
					}
					time.Sleep(test.outage)
					w.network.slow(150 * time.Millisecond)
					if test.later < 0 {
						time.AfterFunc(-test.later, func() { w.network.standStill("") })
					} else {
						w.network.standStill("")
						time.Sleep(test.later)
					}
					if err := release(t.Context(), w.client, held); err != nil || w.holder() != "" {
						t.Errorf("%v; holder: %q", err, w.holder())
					}
				})
			})
		}
	}
}

// The time before the cancellation does not count.
func TestUnlockWaitsForAsLongAfterALateCancellation(t *testing.T) {
	for name, release := range releases {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				held := w.hold(client.Exp(time.Hour))
				w.network.standStill("one")
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(3*time.Second, cancel)
				began := time.Now()
				if err := release(ctx, w.client, held); err == nil {
					t.Error("an unlock succeeded without a server")
				}
				if took := time.Since(began); took < 8*time.Second || took > 9*time.Second {
					t.Errorf("it took %v; want 5 s after the cancellation", took)
				}
				w.network.standStill("")
			})
		})
	}
}
