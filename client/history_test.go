package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// answering returns a client for a server that responds to every request with status and body. It
// also returns the URL of the latest request.
func answering(t *testing.T, status int, body string) (*client.Client, *string) {
	t.Helper()
	var pending string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pending = r.URL.String()
		w.WriteHeader(status)
		w.Write([]byte(body))
	}))
	t.Cleanup(server.Close)
	locks, err := client.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { locks.Close() })
	return locks, &pending
}

func TestHistory(t *testing.T) {
	const answer = `{"since":"2026-03-01T00:00:00Z","holds":[{"key":"a b","uid":"me","mode":"exclusive","version":5,"waited":1500,` +
		`"from":"2026-03-01T02:09:58.001Z","until":"2026-03-01T02:31:07Z","end":"expired","added":"later"}],"abandoned":[],"deadlocks":[],"next":"x"}`
	locks, pending := answering(t, http.StatusOK, answer)
	at := time.Date(2026, 3, 1, 3, 10, 0, 0, time.FixedZone("CET", 3600))
	history, err := locks.History(t.Context(), holdfast.HistoryRequest{Key: "a b", From: at, Until: at, Limit: 7})
	if err != nil {
		t.Fatal(err)
	}
	if want := "/history?from=2026-03-01T02%3A10%3A00Z&key=a+b&limit=7&until=2026-03-01T02%3A10%3A00Z"; *pending != want {
		t.Errorf("asked for %s, want %s", *pending, want)
	}
	if len(history.Holds) != 1 || history.Next != "x" {
		t.Fatalf("%+v", history)
	}
	h := history.Holds[0]
	if h.UID != "me" || h.Waited != 1500*time.Millisecond || h.End != holdfast.EndExpired || h.Until.Sub(h.From) != 21*time.Minute+8999*time.Millisecond {
		t.Errorf("%+v", h)
	}
}

// A server does not know the path if the client's URL has a wrong prefix.
func TestServerWithoutHistory(t *testing.T) {
	locks, _ := answering(t, http.StatusNotFound, `{"error":"not_found","message":"path: no such path"}`)
	_, err := locks.History(t.Context(), holdfast.HistoryRequest{})
	_, err2 := locks.Contention(t.Context(), time.Time{}, 0)
	for _, err := range []error{err, err2} {
		if holdfast.ErrorCode(err) != holdfast.CodeNotFound {
			t.Errorf("got %v, want not_found", err)
		}
	}
}

func TestReadyAndCount(t *testing.T) {
	locks, pending := answering(t, http.StatusOK, `{"holds":12,"waiters":34,"status":"ready"}`)
	if err := locks.Ready(t.Context()); err != nil || *pending != "/readyz" {
		t.Errorf("%s: %v", *pending, err)
	}
	if count, err := locks.Count(t.Context()); err != nil || count != (holdfast.Count{Holds: 12, Waiters: 34}) {
		t.Errorf("%+v, %v", count, err)
	}
}
