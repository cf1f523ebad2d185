package client_test

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/platform/timing"
)

// The server rejects each waiting request after a while, until it recovers after a minute.
func TestPatienceMeasuresOneOutage(t *testing.T) {
	const unavailable, busy = `{"error":"unavailable","message":"try again"}`, `{"error":"limit","message":"busy","busy":true}`
	for name, test := range map[string]struct {
		after          time.Duration
		status, readyz int
		body           string
		want           holdfast.Code
	}{
		"rolling restart": {3 * time.Second, 503, 200, unavailable, ""},
		"no quorum":       {3 * time.Second, 503, 503, unavailable, holdfast.CodeUnavailable},
		"full disk":       {400 * time.Millisecond, 503, 200, unavailable, holdfast.CodeUnavailable},
		"overload":        {3 * time.Second, 429, 200, busy, holdfast.CodeLimit},
	} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			began, reach := time.Now(), w.network.transport(t)
			var checks atomic.Int64
			respond := func(status int, body string) (*http.Response, error) {
				return &http.Response{StatusCode: status, ContentLength: -1, Body: io.NopCloser(strings.NewReader(body))}, nil
			}
			transport := roundTrip(func(r *http.Request) (*http.Response, error) {
				switch {
				case r.URL.Path == "/readyz":
					checks.Add(1)
					if time.Since(began) <= test.after {
						t.Errorf("%s: the first attempt sent a readiness check", name)
					}
					if test.readyz != http.StatusOK {
						return respond(test.readyz, unavailable)
					}
				case r.URL.Path == "/lock" && time.Since(began) < time.Minute:
					timing.Sleep(r.Context(), test.after)
					return respond(test.status, test.body)
				}
				return reach.RoundTrip(r)
			})
			c := connectWith(t, client.Options{Plain: true, Patience: 5 * time.Second, Transport: transport}, "one")
			var waiters sync.WaitGroup
			for _, key := range strings.Split("abcdefgh", "") {
				waiters.Go(func() {
					_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: key, Keys: holdfast.Keys(key), Wait: time.Hour})
					if took := time.Since(began); holdfast.ErrorCode(err) != test.want || err != nil && took > 10*time.Second {
						t.Errorf("%s: got %v after %v, want code %q, and any error within 10 s", name, err, took, test.want)
					}
				})
			}
			waiters.Wait()
			if took := time.Since(began); checks.Load() > int64(took.Seconds()) {
				t.Errorf("%s: got %d readiness checks in %v, want at most one per second", name, checks.Load(), took)
			}
		})
	}
}
