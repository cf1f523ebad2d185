package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/bubble"
)

// deafProxy is a transport that never responds to lock requests, and records which requests are
// withdrawn.
type deafProxy struct {
	mu        sync.Mutex
	sent      []string // the ids of lock requests
	withdrawn []string // those that a withdrawal has named
	silent    bool     // withdrawals get no response either
}

func (p *deafProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	p.mu.Lock()
	silent, answer := p.silent, line{status: 200, body: `{"withdrawn":true}`}
	switch r.URL.Path {
	case "/ping":
		silent = silent && len(p.sent) > 0 // the outage begins with the lock request
	case "/lock":
		p.sent = append(p.sent, r.Header.Get("Holdfast-Request"))
		silent = true
	case "/withdraw":
		var body struct{ UID, Request string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || body.UID != "me" {
			p.mu.Unlock()
			return nil, fmt.Errorf("the body of a withdrawal: %+v, %w", body, err)
		}
		if !silent {
			p.withdrawn = append(p.withdrawn, body.Request)
		}
	}
	p.mu.Unlock()
	if silent {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return (&script{lines: []line{answer}}).RoundTrip(r)
}

func (p *deafProxy) setSilent(silent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent = silent
}

// Behind a proxy the server may not notice that the client has gone.
func TestRequestThatIsGivenUpIsWithdrawn(t *testing.T) {
	for name, outage := range map[string]time.Duration{"server answers": 0, "server stands still": time.Hour} {
		for _, wait := range []time.Duration{0, 10 * time.Minute} {
			bubble.Test(t, func(t *testing.T) {
				p := &deafProxy{silent: outage > 0}
				c := connectWith(t, client.Options{Transport: p, Plain: true}, "a", "b")
				const giveUpAfter = 3 * time.Second
				ctx, cancel := context.WithTimeout(t.Context(), giveUpAfter)
				defer cancel()
				began := time.Now()
				_, err := c.Lock(ctx, holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Wait: wait})
				if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took > giveUpAfter+2*time.Second {
					t.Errorf("%s: %v after %v", name, err, took)
				}
				time.Sleep(outage)
				p.setSilent(false)
				if outage > 0 {
					time.Sleep(time.Minute)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				if len(p.sent) != 1 || len(p.sent[0]) < 16 || strings.Join(p.withdrawn, " ") != p.sent[0] {
					t.Errorf("%s, wait of %v: sent %q, withdrawn %q", name, wait, p.sent, p.withdrawn)
				}
			})
		}
	}
}
