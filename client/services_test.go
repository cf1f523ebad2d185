package client_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/test/bubble"
)

// named is a transport to servers that tell the ID of their service, by host. Those without an ID are away.
type named struct {
	http.RoundTripper
	ids *sync.Map
}

func (n named) RoundTrip(r *http.Request) (*http.Response, error) {
	known, there := n.ids.Load(r.URL.Host)
	id, _ := known.(string)
	if !there {
		return nil, isRefused.err
	}
	response, err := n.RoundTripper.RoundTrip(r)
	if err == nil && id != "" {
		response.Header.Set("Holdfast-Service", id)
	}
	return response, err
}

func TestServerOfAnotherServiceIsRefused(t *testing.T) {
	for _, plain := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			other := store(t)
			w.network.serve(t, "two", other)
			w.network.serve(t, "three", w.store)
			ids := new(sync.Map)
			for host, id := range map[string]string{"one": "A", "two": "B", "three": "A"} {
				ids.Store(host, id)
			}
			c := connectWith(t, client.Options{Transport: named{w.network.transport(t), ids}, Plain: plain}, "one", "two", "three")
			held, err := c.Hold(t.Context(), holdfast.Keys("x"))
			if err != nil {
				t.Fatal(err)
			}
			ids.Delete("one")
			w.network.sever()
			time.Sleep(time.Minute)
			if w.wantHeld(held); w.holder() == "" {
				t.Error("the hold is not extended at the third server")
			}
			if err := held.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
			ids.Delete("three")
			w.network.sever()
			_, err = c.Hold(t.Context(), holdfast.Keys("x"))
			if err == nil || !strings.Contains(err.Error(), "two belongs to a different lock service than one: ") || !strings.Contains(err.Error(), "one cluster or share one Redis") {
				t.Errorf("plain: %t: %v", plain, err)
			}
			if left, err := other.Check(t.Context(), []string{"x"}); left || err != nil {
				t.Errorf("plain: %t: the other service keeps the key: %t, %v", plain, left, err)
			}
		})
	}
}

func TestReplacedServiceIsUsedWithAWarning(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	inVirtualTime(t, func(t *testing.T, w *world) {
		ids := new(sync.Map)
		c := connectWith(t, client.Options{Transport: named{w.network.transport(t), ids}, Plain: true}, "one")
		for _, id := range []string{"", "A", "A", "B", "B"} {
			ids.Store("one", id)
			if err := c.Do(t.Context(), holdfast.Keys("x"), nothing); err != nil {
				t.Fatal(err)
			}
		}
	})
	if n := strings.Count(log.String(), "the lock service was replaced"); n != 1 {
		t.Errorf("%d warnings, want 1:\n%s", n, &log)
	}
}

// Some servers speak TLS already, or have other access tokens.
func TestServerThatRefusesTheClientIsNotTheOnlyOne(t *testing.T) {
	speaksTLS := line{status: 400, body: `{"error":"invalid","message":"this port speaks TLS: use https://"}`}
	noToken := line{status: 401, body: `{"error":"unauthenticated","message":"not a valid Bearer token"}`}
	for _, rejection := range []line{speaksTLS, noToken} {
		withScript(t, "a b c", []line{rejection, isRefused, isFree}, func(t *testing.T, c *client.Client, s *script) {
			check(t, c)
			if s.hosts() != "a b c" {
				t.Errorf("asked %s", s.hosts())
			}
		})
		withScript(t, "a b", []line{rejection, isRefused}, func(t *testing.T, c *client.Client, s *script) {
			began := time.Now()
			_, err := c.Check(t.Context(), []string{"x"})
			if err == nil || !strings.Contains(rejection.body, err.Error()[strings.Index(err.Error(), ": ")+2:]) || time.Since(began) != 0 || s.hosts() != "a b" {
				t.Errorf("asked %s for %v: %v", s.hosts(), time.Since(began), err)
			}
		})
		withScript(t, "a b", []line{rejection, isUnclear, rejection, isFree}, func(t *testing.T, c *client.Client, s *script) {
			check(t, c) // the second one only could not serve for a moment
		})
	}
}

func TestWorkBegan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.hold()
		ask := func(ctx context.Context, _ []holdfast.Token) error {
			return w.client.Do(ctx, holdfast.Keys("x"), nothing, client.Wait(0))
		}
		lead := func(key string) error {
			return w.client.Election(key).Lead(t.Context(), func(ctx context.Context, token holdfast.Token) error { return ask(ctx, nil) })
		}
		once := func(key string) error {
			_, err := w.client.Once(t.Context(), key, night, ask, client.Wait(0))
			return err
		}
		for name, test := range map[string]struct {
			err   error
			began bool
		}{
			"Do, its own key":   {w.client.Do(t.Context(), holdfast.Keys("x"), ask, client.Wait(0)), false},
			"Do, the work's":    {w.client.Do(t.Context(), holdfast.Keys("y"), ask, client.Wait(0)), true},
			"Once, its own key": {once("x"), false},
			"Once, the work's":  {once("y"), true},
			"Lead, the work's":  {lead("y"), true},
		} {
			_, bare := test.err.(*holdfast.Error)
			if client.WorkBegan(test.err) != test.began || holdfast.ErrorCode(test.err) != holdfast.CodeLocked || !bare {
				t.Errorf("%s: %t, %v", name, client.WorkBegan(test.err), test.err)
			}
		}
		if client.WorkBegan(nil) || client.WorkBegan(errCanceled) {
			t.Error("not a refusal")
		}
	})
}

func TestReleaseTellsThatTheTimeWasOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		for _, late := range []bool{false, true} {
			grant, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x", "y"), Exp: time.Second})
			if err != nil {
				t.Fatal(err)
			}
			if late {
				time.Sleep(2 * time.Second)
			}
			if err := w.client.Release(t.Context(), "me", grant.Tokens...); late != (err != nil) || late && !strings.Contains(err.Error(), `key "x"`) {
				t.Errorf("late: %t: %v", late, err)
			}
		}
	})
	bubble.Test(t, func(t *testing.T) { // the first response is lost
		s := &script{lines: []line{isReset, {status: 200, body: `{"unlocked":[],"returned":[{"key":"x","version":1}]}`}}}
		c := connectWith(t, client.Options{Transport: s, Plain: true}, "a")
		if err := c.Release(t.Context(), "me", holdfast.Token{Key: "x", Version: 1}); err != nil {
			t.Error(err)
		}
	})
}

// A note is only for people: a long commit message, or half an emoji, stops no job.
func TestNoteIsCut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.hold(client.Note("deploy 🚀"[:8] + strings.Repeat("é", holdfast.MaxNote)))
		state, err := w.store.Get(t.Context(), "x")
		if err != nil || !strings.HasPrefix(state.Holders[0].Note, "deploy éé") || len(state.Holders[0].Note) < holdfast.MaxNote-8 {
			t.Errorf("%+v, %v", state, err)
		}
	})
}

// A corporate proxy responds instead of the server.
func TestErrorNamesTheProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer proxy.Close()
	at, _ := url.Parse(proxy.URL)
	transport := &http.Transport{Proxy: http.ProxyURL(at)}
	defer transport.CloseIdleConnections()
	c := connectWith(t, client.Options{Transport: transport, Patience: -1}, "http://locks.invalid")
	if _, err := c.Check(t.Context(), []string{"x"}); err == nil || !strings.Contains(err.Error(), "through the proxy "+at.Host+", see NO_PROXY") {
		t.Error(err)
	}
}

// The real server names its service over the stream and over plain HTTP.
func TestServiceIsNamedByTheServer(t *testing.T) {
	for _, plain := range []bool{false, true} {
		var urls []string
		for _, name := range []string{"A", "B"} {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			handler := api.New(store(t), api.Options{Logger: slog.New(slog.DiscardHandler), ServiceName: func() string { return name }})
			urls = append(urls, serveHandlerOn(t, listener, handler))
		}
		ids := &onlyFirst{RoundTripper: &http.Transport{}, host: strings.TrimPrefix(urls[0], "http://")}
		c := connectWith(t, client.Options{Transport: ids, Plain: plain, Patience: -1}, urls...)
		check(t, c)
		ids.away.Store(true)
		c.Close() // the next call connects again
		if _, err := c.Check(t.Context(), []string{"x"}); err == nil || !strings.Contains(err.Error(), "belongs to a different lock service") {
			t.Errorf("plain: %t: %v", plain, err)
		}
		ids.RoundTripper.(*http.Transport).CloseIdleConnections()
	}
}

// onlyFirst is a transport for which one host can be away.
type onlyFirst struct {
	http.RoundTripper
	host string
	away atomic.Bool
}

func (o *onlyFirst) RoundTrip(r *http.Request) (*http.Response, error) {
	if o.away.Load() && r.URL.Host == o.host {
		return nil, errRefused
	}
	return o.RoundTripper.RoundTrip(r)
}
