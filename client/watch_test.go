package client_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/bubble"
)

// Without an event so far, the client reports a gap instead.
func TestWatchContinuesAfterTheLastEvent(t *testing.T) {
	var pending []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		pending = append(pending, r.Header.Get("Last-Event-ID"))
		switch len(pending) {
		case 1: // cut before anything has happened
		case 2:
			fmt.Fprint(w, ": still here\n\nid: 5\nevent: granted\ndata: {\"key\":\"x\",\"uid\":\"a\",\"mode\":\"exclusive\"}\n\nid: 6\nevent: gra")
		default:
			fmt.Fprint(w, "id: 6\nevent: released\ndata: {\"key\":\"x\",\"uid\":\"a\",\"mode\":\"exclusive\"}\n\n")
		}
	}))
	defer server.Close()
	c, err := client.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	events, err := c.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	for e, err := range events {
		if err != nil {
			t.Fatal(err)
		}
		if seen = append(seen, fmt.Sprint(e.Type, " ", e.ID)); len(seen) == 3 {
			break
		}
	}
	if want := []string{"gap 0", "granted 5", "released 6"}; !slices.Equal(seen, want) {
		t.Errorf("seen %q, not %q", seen, want)
	}
	if want := []string{"", "", "5"}; !slices.Equal(pending, want) {
		t.Errorf("asked behind %q, not %q", pending, want)
	}
}

// hooked counts the functions that are registered for the end of a context.
type hooked struct {
	context.Context
	hooks atomic.Int64
}

// Value hides the context in which package context would register them.
func (h *hooked) Value(any) any { return nil }

func (h *hooked) AfterFunc(call func()) func() bool {
	h.hooks.Add(1)
	stop := context.AfterFunc(h.Context, call)
	return func() bool {
		stopped := stop()
		if stopped {
			h.hooks.Add(-1)
		}
		return stopped
	}
}

func TestWatchLeavesNothingRegisteredWithItsContext(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "id: 5\nevent: granted\ndata: {\"key\":\"x\",\"uid\":\"a\",\"mode\":\"exclusive\"}\n\n")
	}))
	defer server.Close()
	c := connect(t, server.URL)
	parent, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx := &hooked{Context: parent}
	events, err := c.Watch(ctx, holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, err := range events {
		if err != nil {
			t.Fatal(err)
		}
		if count++; count == 3 { // each from its own connection
			break
		}
	}
	if left := ctx.hooks.Load(); left != 0 {
		t.Errorf("%d hooks are left", left)
	}
}

// The server returns an HTML page for every path.
func TestWatchRefusesOtherServices(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "<!doctype html>\n")
	}))
	defer server.Close()
	c := connectWith(t, client.Options{Patience: -1}, server.URL)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	events, err := c.Watch(ctx, holdfast.WatchRequest{})
	if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || !strings.Contains(err.Error(), "not from a lock service") {
		t.Errorf("got %v, %v", events, err)
	}
}

// A proxy that has lost its server ends each stream immediately.
func TestWatchPausesWhenStreamsEndAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		pending := 0
		transport := roundTrip(func(*http.Request) (*http.Response, error) {
			pending++
			time.Sleep(time.Millisecond)
			header := http.Header{"Content-Type": {"text/event-stream"}}
			return &http.Response{StatusCode: 200, Header: header, Body: io.NopCloser(strings.NewReader(": still here\n\n"))}, nil
		})
		c := connectWith(t, client.Options{Transport: transport}, "one", "two")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		events, err := c.Watch(ctx, holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range events {
			if err != nil {
				t.Fatal(err)
			}
		}
		if pending < 20 || pending > 100 {
			t.Errorf("it was asked %d times in a minute", pending)
		}
	})
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestWatchFailsWhenNoServerAnswers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
	}))
	c, err := client.Options{Patience: -1}.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	events, err := c.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	for _, err := range events {
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Errorf("%v", err)
		}
	}
}

// A server without events sends heartbeats. One that sends nothing at all is left.
func TestWatchLeavesASilentServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork()
		state := store(t)
		n.serve(t, "a", state)
		n.serve(t, "b", state)
		count := &counted{RoundTripper: n.transport(t)}
		c := connectWith(t, client.Options{Transport: count}, "a", "b")
		events, err := c.Watch(t.Context(), holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		change := func(uid string) {
			if _, err := state.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: 24 * time.Hour}); err != nil {
				t.Error(err)
			}
		}
		var cut time.Time
		step := 0
		time.AfterFunc(time.Hour, func() { change("first") })
		for e, err := range events {
			if err != nil || e.Type != holdfast.EventGranted {
				t.Fatalf("%v, %v", e, err)
			}
			switch step++; step {
			case 1: // the server had nothing to tell
				time.Sleep(50 * time.Second) // and now no server listens
				change("second")
				continue
			case 2:
				if pending := count.others.Load(); pending != 1 {
					t.Errorf("it was asked %d times", pending)
				}
				n.setCut(true)
				cut = time.Now()
				time.AfterFunc(50*time.Second, func() { n.setCut(false) })
				change("third")
				continue
			}
			if passed := time.Since(cut); passed > time.Minute || count.others.Load() < 2 {
				t.Errorf("it was left after %v, and asked %d times", passed, count.others.Load())
			}
			break
		}
	})
}
