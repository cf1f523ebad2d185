package api

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/calls"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/apitest"
)

// The default of net/http is 250 requests on a connection.
func TestWaitingRequestsLeaveRoomOnAConnectionOfHTTP2(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	s.Lock("holder", "k")
	client := s.as("", true)
	client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{StrictMaxConcurrentRequests: true} // no second connection
	post := func(ctx context.Context, path, body string) (string, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+s.Address+path, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		response, err := client.Do(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return string(text), err
	}
	if _, err := post(t.Context(), "/check", `{"keys":"k"}`); err != nil { // the one connection
		t.Fatal(err)
	}
	const waiting = 300
	var done sync.WaitGroup
	defer done.Wait()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	for i := range waiting {
		done.Go(func() {
			post(ctx, "/lock", fmt.Sprintf(`{"uid":"w%d","keys":"k","wait":60000}`, i))
		})
	}
	apitest.Eventually(t, func() string {
		if n := len(s.Waiters("k")); n != waiting {
			return fmt.Sprintf("%d of %d wait", n, waiting)
		}
		return ""
	})
	answered := make(chan string, 1)
	go func() {
		text, err := post(t.Context(), "/extend", `{"uid":"holder","exp":60000}`)
		answered <- fmt.Sprint(text, err)
	}()
	if text := apitest.Receive(t, answered); !strings.Contains(text, `"lost":[]`) {
		t.Errorf("extend beside %d waiting requests: got %s", waiting, text)
	}
}

func TestLateAnswerHasAContentLength(t *testing.T) {
	s := open(t)
	version := s.Lock("holder", "k")
	late := s.PostAsync(t.Context(), "/lock", `{"uid":"next","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "next")
	s.Unlock("holder", "k", version)
	got := apitest.Receive(t, late).Response.WantStatus(200)
	if length := got.Header.Get("Content-Length"); length != fmt.Sprint(len(got.Body)) {
		t.Errorf("Content-Length %q, want %d", length, len(got.Body))
	}
}

func TestServerAcceptsTheHostsInItsCertificate(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	pair, err := s.authority.New(certs.ForServer, "server", []string{"127.0.0.1", "locks.example"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.write(pair)
	if err := s.source.Reload(); err != nil {
		t.Fatal(err)
	}
	for host, status := range map[string]int{"locks.example": 200, "evil.example": 403} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.Address+"/locks", nil)
		request.Host = host
		response, err := s.as("", false).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s: got status %d, want %d", host, response.StatusCode, status)
		}
	}
}

// reservingStore reserves queue positions, as a store on disk does.
type reservingStore struct {
	*engine.Service
	engine *engine.Engine
}

func newReservingStore(t *testing.T) *reservingStore {
	s := &reservingStore{engine: engine.New(0)}
	s.Service = engine.NewService(s.engine, s, apitest.Timeout)
	s.engine.StartClock()
	t.Cleanup(s.Stop)
	return s
}

func (s *reservingStore) Propose(_ context.Context, cmd table.Command) (engine.Result, error) {
	return s.engine.Apply(&cmd), nil
}

func (s *reservingStore) Verify(context.Context) error { return nil }

// A client that retries after the capped wait keeps its queue position.
func TestLimitedWaitReservesItsQueuePosition(t *testing.T) {
	store := newReservingStore(t)
	s := openOver(t, store, Options{Limits: Limits{Calls: calls.Limits{Wait: 50 * time.Millisecond}}})
	s.Lock("holder", "k")
	first := `{"uid":"first","keys":"k","exp":60000,"wait":60000}`
	s.Post("/lock", first).WantError(409, "locked", `key "k" is held by "holder"`)
	go store.Lock(t.Context(), lockRequest("second", "k", time.Hour))
	s.AwaitQueue("k", "first", "second")
	s.Post("/lock", first).WantError(409, "locked", `key "k" is held by "holder"`)
	s.AwaitQueue("k", "first", "second")
	if _, err := store.Force(t.Context(), holdfast.ForceRequest{Key: "k"}); err != nil {
		t.Fatal(err)
	}
	s.Post("/lock", first).WantStatus(200)
}
