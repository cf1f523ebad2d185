package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

func lockAsMe(*testing.T) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		_, err := c.Lock(ctx, holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Exp: time.Hour})
		return err
	}
}

// holding calls Hold, and unlocks the key at the end of the test.
func holding(t *testing.T, options ...client.Option) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		held, err := c.Hold(ctx, holdfast.Keys("x"), options...)
		t.Cleanup(func() { held.Unlock(context.Background()) })
		return err
	}
}

func holdAsMe(t *testing.T) func(context.Context, *client.Client) error {
	return holding(t, client.UID("me"), client.Exp(time.Hour))
}

// Two calls with the same uid are granted the same hold. One is abandoned while the responses are
// in flight.
func TestCallThatIsGivenUpLeavesTheHoldOfAnotherCall(t *testing.T) {
	calls := map[string]func(*testing.T) func(context.Context, *client.Client) error{"Lock": lockAsMe, "Hold": holdAsMe}
	for name, goes := range calls {
		for other, stays := range calls {
			for process, own := range map[string]bool{"same process": true, "another process": false} {
				t.Run(name+", "+other+", "+process, func(t *testing.T) {
					onEachTransport(t, func(t *testing.T, w *world) {
						second := w.client
						if !own {
							second = w.network.client(t, "one")
						}
						check(t, w.client)
						check(t, second)
						w.network.slow(2500 * time.Millisecond)
						gone, got := make(chan time.Duration), make(chan error)
						go func() { gone <- giveUp(t, w.client, goes(t)) }()
						go func() { got <- stays(t)(t.Context(), second) }()
						if took := <-gone; took > 500*time.Millisecond {
							t.Errorf("the call with a deadline returned after %v", took)
						}
						if err := <-got; err != nil {
							t.Fatal(err)
						}
						w.network.slow(0)
						time.Sleep(time.Minute)
						if holder := w.holder(); holder != "me" {
							t.Errorf("the holder is %q; want the owner whose second call was granted the key", holder)
						}
					})
				})
			}
		}
	}
}

// earlierServer is a transport to a server that does not know the names of lock requests.
type earlierServer struct{ http.RoundTripper }

func (s earlierServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/withdraw" {
		return (&script{lines: []line{{status: 404, body: `{"error":"not_found","message":"no such path"}`}}}).RoundTrip(r)
	}
	response, err := s.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Header.Del("Holdfast-Fields")
	}
	return response, err
}

// Another process may have the hold, and only the servers know.
func TestHoldStaysWhereTheServerCannotWithdrawIt(t *testing.T) {
	for name, test := range map[string]struct {
		ask  func(*testing.T) func(context.Context, *client.Client) error
		free bool
	}{
		"Lock": {lockAsMe, false},
		"Hold": {holdAsMe, false},
		"Hold with a uid of the client": {func(t *testing.T) func(context.Context, *client.Client) error {
			return holding(t, client.Exp(time.Hour))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				c := connectWith(t, client.Options{Transport: earlierServer{w.network.transport(t)}}, "one")
				check(t, c)
				w.network.slow(4 * time.Second)
				giveUp(t, c, test.ask(t))
				w.network.slow(0)
				time.Sleep(10 * time.Minute)
				if free := w.holder() == ""; free != test.free {
					t.Errorf("the holder is %q", w.holder())
				}
			})
		})
	}
}

// The server has died after a grant, and the next one does not know the request.
func TestGrantOfAServerThatHasDiedIsFound(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world) {
		check(t, w.client)
		w.network.slow(100 * time.Millisecond)
		time.AfterFunc(50*time.Millisecond, func() {
			w.network.lose()
			w.network.setCut(true)
		})
		giveUp(t, w.client, holding(t, client.Exp(time.Hour)))
		if w.holder() == "" {
			t.Fatal("the server has not granted the key")
		}
		w.network.serve(t, "one", w.store)
		w.network.slow(0)
		w.network.setCut(false)
		time.Sleep(time.Minute)
		if holder := w.holder(); holder != "" {
			t.Errorf("%s still holds the key", holder)
		}
	})
}

// A stalled server, such as a paused virtual machine, keeps its connections open.
func TestWaitingCallLeavesAServerThatStandsStill(t *testing.T) {
	for name, plain := range waysToWait {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				w.network.serve(t, "two", w.store)
				c := connectWith(t, client.Options{Plain: plain, Transport: w.network.transport(t)}, "one", "two")
				w.client = w.network.client(t, "two")
				held := w.hold()
				granted := make(chan error, 1)
				go func() { granted <- holding(t)(t.Context(), c) }()
				time.Sleep(10*time.Minute + 100*time.Millisecond)
				w.network.standStill("one")
				began := time.Now()
				time.Sleep(time.Second)
				if err := held.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
				if err := <-granted; err != nil || time.Since(began) > 10*time.Second {
					t.Errorf("%v after %v", err, time.Since(began))
				}
			})
		})
	}
}

// While a program waits, its machine is suspended for so long that the grant expires. Its work has not begun, so nothing is
// lost.
func TestProgramThatStoodStillWhileItWaitedAsksAgain(t *testing.T) {
	type call = func(context.Context, *client.Client) error
	done := errors.New("done")
	work := func(context.Context, holdfast.Token) error { return done }
	for name, ask := range map[string]func(t *testing.T) call{
		"Hold":                     func(t *testing.T) call { return holding(t) },
		"Hold with a limited wait": func(t *testing.T) call { return holding(t, client.Wait(time.Hour)) },
		"Hold with a uid":          func(t *testing.T) call { return holding(t, client.UID("me")) },
		"Do": func(*testing.T) call {
			return func(ctx context.Context, c *client.Client) error {
				return c.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error { return done })
			}
		},
		"Campaign": func(t *testing.T) call {
			return func(ctx context.Context, c *client.Client) error {
				held, err := c.Election("x").Campaign(ctx)
				t.Cleanup(func() { held.Unlock(context.Background()) })
				return err
			}
		},
		"Lead": func(*testing.T) call {
			return func(ctx context.Context, c *client.Client) error { return c.Election("x").Lead(ctx, work) }
		},
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			onEachTransport(t, func(t *testing.T, w *world) {
				held := w.hold()
				result := make(chan error, 1)
				go func() { result <- ask(t)(t.Context(), w.client) }()
				time.Sleep(time.Minute)
				w.network.slow(50 * time.Millisecond)
				go held.Unlock(t.Context())
				time.Sleep(25 * time.Millisecond)
				if w.holder() == "" || w.holder() == held.UID() {
					t.Fatal("the waiting call is not granted the key")
				}
				if _, err := w.store.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil { // as if it had expired
					t.Fatal(err)
				}
				suspend(time.Minute)
				if err := <-result; err != nil && err != done {
					t.Error(err)
				}
			})
		})
	}
}
