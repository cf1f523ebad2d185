package client_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/platform/timing"
)

// The servers lose their connections to each other, and reject waiting requests 1.5 s later.
func TestWaiterOutlastsACutOffOfAllNodes(t *testing.T) {
	const noLeader = `{"error":"unavailable","message":"there is no leader: 2 of 3 nodes are needed"}`
	const patience, detection = 5 * time.Second, 1500 * time.Millisecond
	for name, test := range map[string]struct {
		patience, wait, rejectsAfter, outage time.Duration
		failsWithin                          time.Duration // zero if the request succeeds
	}{
		"short outage":           {patience, time.Hour, detection, 10 * time.Second, 0},
		"long outage":            {patience, time.Hour, detection, time.Minute, 13 * time.Second},
		"short wait":             {patience, 2 * time.Second, detection, time.Minute, 7 * time.Second},
		"no patience":            {-1, time.Hour, detection, time.Minute, 2 * time.Second},
		"sent during the outage": {patience, time.Hour, 0, time.Minute, patience},
	} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			began, reach := time.Now(), w.network.transport(t)
			transport := roundTrip(func(r *http.Request) (*http.Response, error) {
				if r.URL.Path != "/lock" && r.URL.Path != "/readyz" || time.Since(began) >= test.outage {
					return reach.RoundTrip(r)
				}
				timing.Sleep(r.Context(), test.rejectsAfter-time.Since(began))
				return &http.Response{StatusCode: http.StatusServiceUnavailable, ContentLength: -1, Body: io.NopCloser(strings.NewReader(noLeader))}, nil
			})
			c := connectWith(t, client.Options{Plain: true, Patience: test.patience, Transport: transport}, "one")
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: test.wait})
			if took := time.Since(began); (err != nil) != (test.failsWithin > 0) || err != nil && took > test.failsWithin {
				t.Errorf("%s: got %v after %v, want a failure within %v, or success if that is zero", name, err, took, test.failsWithin)
			}
		})
	}
}
