package rpc

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
	"holdfast/internal/wire"
)

// A client has had a stream, but its distant proxy now passes only HTTP requests.
func TestLimitOnHTTPRenewals(t *testing.T) {
	const holds, roundTrip = 200, 100 * time.Millisecond
	for _, test := range []struct {
		name    string
		earlier []int // the statuses of earlier renewals, one second apart
		timeout time.Duration
		want    int // how many renewals reach the server at once
	}{
		{"applies at first", nil, 2 * time.Second, maxFallbackConns},
		{"ends when HTTP works", []int{200}, 2 * time.Second, holds},
		{"returns in a restart", append([]int{200}, slices.Repeat([]int{503}, outageFailures)...), 2 * time.Second, maxFallbackConns},
		{"ignores occasional failures", slices.Repeat([]int{200, 503}, outageFailures), 2 * time.Second, holds},
		{"spares short timeouts", nil, 3 * roundTrip, holds},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var status, arrived atomic.Int64
				c := callerWithLostStream(t, holds, func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path != "/extend" {
						w.WriteHeader(http.StatusBadRequest)
						return
					}
					arrived.Add(1)
					time.Sleep(roundTrip)
					w.WriteHeader(int(status.Load()))
					w.Write([]byte(`{"tokens":[]}`))
				})
				renew := func() {
					ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
					defer cancel()
					c.Do(ctx, emptyRenewal())
				}
				for _, earlier := range test.earlier {
					status.Store(int64(earlier))
					renew()
					time.Sleep(time.Second)
				}

				status.Store(http.StatusOK)
				arrived.Store(0)
				var renewals sync.WaitGroup
				for range holds {
					renewals.Go(renew)
				}
				time.Sleep(roundTrip / 2)
				if got := int(arrived.Load()); got != test.want {
					t.Errorf("got %d renewals at once, want %d", got, test.want)
				}
				renewals.Wait()
				time.Sleep(time.Minute) // lets the handlers and handshakes finish
			})
		})
	}
}

// Under the limit, these renewals would take much longer than their timeout.
func TestWaitingRenewalsProceedWhenTheLimitEnds(t *testing.T) {
	const holds, roundTrip, timeout = 1000, 300 * time.Millisecond, 2 * time.Second
	bubble.Test(t, func(t *testing.T) {
		c := callerWithLostStream(t, holds, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/extend" {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			time.Sleep(roundTrip)
			w.Write([]byte(`{"tokens":[]}`))
		})
		var failures atomic.Int64
		var renewals sync.WaitGroup
		for range holds {
			renewals.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				if _, err := c.Do(ctx, emptyRenewal()); err != nil {
					failures.Add(1)
				}
			})
		}
		renewals.Wait()
		if got := failures.Load(); got != 0 {
			t.Errorf("got %d failed renewals of %d, want none", got, holds)
		}
		time.Sleep(time.Minute) // lets the handlers finish
	})
}

// A TCP load balancer accepts and closes connections during an outage, which lengthens the backoff
// between upgrades. Waiting for that backoff would end the limit before a stream is open.
func TestStreamIsRetriedWhenHTTPRenewalsWorkAgain(t *testing.T) {
	for holds, want := range map[int64]int64{maxFallbackConns: 0, maxFallbackConns + 1: 1} {
		bubble.Test(t, func(t *testing.T) {
			var upgrades atomic.Int64
			c := callerWithLostStream(t, holds, func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/extend" {
					upgrades.Add(1)
					w.WriteHeader(http.StatusBadRequest)
					return
				}
				w.Write([]byte(`{"tokens":[]}`))
			})

			// The first renewal starts the backoff. Only its success may cause another upgrade.
			for range 3 {
				if _, err := c.Do(t.Context(), emptyRenewal()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(minStreamRetry / 10)
			}
			if got := upgrades.Load() - 1; got != want {
				t.Errorf("with %d holds: got %d upgrades during the backoff, want %d", holds, got, want)
			}
			time.Sleep(time.Minute) // lets the handlers finish
		})
	}
}

// After a restart, the last HTTP renewals finish when the new stream is already open.
func TestLateRenewalDoesNotEndTheLimitOfTheNextRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e := newEndpoint(new(Caller), new(url.URL), nil)
		e.stream.current.Store(new(stream))
		e.noteHTTPRenewal(nil)
		time.Sleep(time.Hour)
		e.stream.current.Store(nil)
		if e.httpWorks() {
			t.Error("got a limit that has already ended, want it to apply")
		}
	})
}

// callerWithLostStream returns a Caller that has had a stream, and sends its requests to proxy.
func callerWithLostStream(t *testing.T, holds int64, proxy http.HandlerFunc) *Caller {
	listener := memnet.Listen("proxy")
	server := &http.Server{Handler: proxy}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	c := New([]*url.URL{{Scheme: "http", Host: "127.0.0.1", Path: "/"}}, Options{NoProxy: true, Timeout: -1})
	t.Cleanup(c.Close)
	c.names.Connect = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.Dial(ctx) }
	c.Holds.Store(holds)
	c.fastestHandshake.Store(int64(time.Millisecond))
	return c
}

func emptyRenewal() *Call {
	return &Call{Op: wire.OpExtend}
}
