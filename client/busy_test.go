package client_test

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/memnet"
)

// isFull is the error response of a server with too many connections.
var isFull = line{status: 429, body: `{"error":"limit","message":"connections: 4 are open","busy":true}`, retryAfter: "1"}

func TestBusyServerIsAskedAgain(t *testing.T) {
	withScript(t, "a b", []line{isFull, isFull, isFull, isFree}, func(t *testing.T, c *client.Client, s *script) {
		check(t, c)
		if s.hosts() != "a b a b" {
			t.Errorf("asked %s", s.hosts())
		}
		if pause := s.sent[2].at - s.sent[1].at; pause < time.Second || pause > 2*time.Second {
			t.Errorf("a pause of %v, but 1 s was asked for", pause)
		}
	})
}

func TestExtensionDoesNotWaitForABusyServer(t *testing.T) {
	extended := line{status: 200, body: `{"tokens":[{"key":"x","version":7}],"lost":[],"exp":1000}`}
	withScript(t, "a", []line{isFull, isFull, isFull, extended}, func(t *testing.T, c *client.Client, s *script) {
		if _, err := c.Extend(t.Context(), holdfast.ExtendRequest{UID: "me", Exp: time.Second}); err != nil || time.Since(epoch) > 300*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(epoch))
		}
	})
}

// A caller that does without its lock if no server is available must not do so because there is a crowd.
func TestBusyServerCountsAsAvailable(t *testing.T) {
	silent := line{after: time.Hour}
	for name, test := range map[string]struct {
		lines []line
		want  holdfast.Code
	}{
		"busy":                                   {[]line{isFull}, holdfast.CodeLimit},
		"busy, and the other one is away":        {slices.Repeat([]line{isFull, isRefused}, 20), holdfast.CodeLimit},
		"busy, and the other one has no leader":  {slices.Repeat([]line{isBusy, isFull}, 20), holdfast.CodeLimit},
		"busy, and then too busy for an answer":  {[]line{isFull, isFull, isReset}, holdfast.CodeLimit},
		"busy, and then silent":                  {[]line{isFull, isFull, silent}, holdfast.CodeLimit},
		"busy, and then both are away":           {[]line{isFull, isFull, isRefused}, holdfast.CodeUnavailable},
		"busy, and then they have lost a leader": {[]line{isFull, isFull, isBusy}, holdfast.CodeUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			withScript(t, "a b", test.lines, func(t *testing.T, c *client.Client, s *script) {
				_, err := c.Check(t.Context(), []string{"x"})
				if holdfast.ErrorCode(err) != test.want {
					t.Errorf("got %v", err)
				}
				if took := time.Since(epoch); took < defaultPatience/2 || took > 2*defaultPatience {
					t.Errorf("after %v", took)
				}
			})
		})
	}
}

func TestCrowdDoesNotReturnAtOnce(t *testing.T) {
	var returned []time.Duration
	for range 20 {
		withScript(t, "a", []line{isFull, isFree}, func(t *testing.T, c *client.Client, s *script) {
			check(t, c)
			returned = append(returned, s.sent[1].at)
		})
	}
	if spread := slices.Max(returned) - slices.Min(returned); spread < 600*time.Millisecond {
		t.Errorf("all returned within %v", spread)
	}
}

// serveFew starts a server that accepts only this number of connections at a time.
func (w *world) serveFew(name string, connections int) {
	w.t.Helper()
	l := memnet.Listen(name)
	w.network.mu.Lock()
	w.network.listeners[name+":80"] = l
	w.network.mu.Unlock()
	limits := api.Limits{Server: httpserver.Limits{Connections: connections}}
	serveHandlerOn(w.t, l, api.New(w.store, api.Options{Logger: slog.New(slog.DiscardHandler), Limits: limits}))
}

func TestClientsTakeTurnsAtAFullServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.serveFew("few", 1)
		connect := func() (c *client.Client, close func()) {
			transport := &http.Transport{DialContext: w.network.dial}
			c = connectWith(t, client.Options{Transport: transport}, "few")
			return c, func() { c.Close(); transport.CloseIdleConnections() }
		}
		first, leave := connect()
		check(t, first)
		time.AfterFunc(5*time.Second, leave)
		before := w.network.count
		second, leaveToo := connect()
		defer leaveToo()
		held, err := second.Hold(t.Context(), holdfast.Keys("x"))
		if took := time.Since(epoch); err != nil || took < 5*time.Second || took > 8*time.Second {
			t.Fatalf("%v after %v", err, took)
		}
		if attempts := w.network.count - before; attempts > 6 {
			t.Errorf("%d connections were made within 5 s", attempts)
		}
		held.Unlock(t.Context())
	})
}

func TestHoldSurvivesTheLossOfItsConnectionToAFullServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.serveFew("few", 1)
		c := w.network.client(t, "few")
		held, err := c.Hold(t.Context(), holdfast.Keys("x"), client.Exp(10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		w.network.lose() // the server still counts the connection
		time.Sleep(time.Minute)
		w.wantHeld(held)
		if err := held.Unlock(context.Background()); err != nil || w.holder() != "" {
			t.Errorf("%v; holder: %q", err, w.holder())
		}
	})
}

func TestWaiterKeepsItsPositionWhenItsRenewalIsRejected(t *testing.T) {
	for name, rejection := range map[string]line{
		"busy server": isFull,
		"proxy error": isGateway,
		"file limit":  {err: errFileLimit},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				first := w.hold()
				var busy atomic.Bool
				network, rejects := w.network.transport(t), &script{lines: []line{rejection}}
				transport := roundTrip(func(r *http.Request) (*http.Response, error) {
					if busy.Load() && r.URL.Path == "/lock" {
						return rejects.RoundTrip(r)
					}
					return network.RoundTrip(r)
				})
				order := make(chan string, 2)
				wait := func(c *client.Client, uid string) {
					held, err := c.Hold(t.Context(), holdfast.Keys("x"), client.UID(uid))
					if err != nil {
						t.Errorf("Hold of %s: %v", uid, err)
					}
					order <- uid
					held.Unlock(t.Context())
				}
				go wait(connectWith(t, client.Options{Transport: transport, Plain: true}, "one"), "early")
				time.Sleep(time.Second)
				go wait(w.client, "late")
				busy.Store(true)
				time.Sleep(2 * time.Minute)
				busy.Store(false)
				time.Sleep(time.Minute)
				first.Unlock(t.Context())
				if got := []string{<-order, <-order}; got[0] != "early" {
					t.Errorf("the key was granted in the order %v; want early first", got)
				}
				if rejects.hosts() == "" {
					t.Error("no renewal was rejected")
				}
				synctest.Wait()
			})
		})
	}
}

func TestGrantAfterAWaitIsConfirmedAtAServerThatRejectsWaiters(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := w.hold()
		var busy atomic.Bool
		network, rejects := w.network.transport(t), &script{lines: []line{isFull}}
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			if busy.Load() && r.Header.Get("Holdfast-Keep-Place") != "" { // only a request with a wait has it
				return rejects.RoundTrip(r)
			}
			return network.RoundTrip(r)
		})
		time.AfterFunc(20*time.Second, func() {
			busy.Store(true)
			first.Unlock(t.Context())
		})
		w.client = connectWith(t, client.Options{Transport: transport, Plain: true}, "one")
		w.wantHeld(w.hold())
	})
}
