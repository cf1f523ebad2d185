package redisstore

import (
	"context"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// reservation is a store in which a holds x, and b waited for x until its request was canceled with
// storeapi.ErrMayReconnect.
type reservation struct {
	*testing.T
	redis    *redistest.Server
	s, other *Store         // without background goroutines
	over     chan time.Time // closed at the end of the grace period
	held     holdfast.Token
	position string
}

// reservesUntil makes the grace period end when over is closed.
func (r *reservation) reservesUntil(over chan time.Time) {
	r.over = over
	r.s.options.GracePeriod = time.Minute
	r.s.after = func(time.Duration) <-chan time.Time { return over }
}

func reserved(t *testing.T) *reservation {
	t.Helper()
	server := redistest.Start(t)
	r := &reservation{T: t, redis: server, s: bare(t, server, "lost"), other: bare(t, server, "other")}
	r.reservesUntil(make(chan time.Time))
	r.held = lock(t, r.other, "a", "x", time.Minute)
	ctx, end := context.WithCancelCause(t.Context())
	reply := make(chan error, 1)
	go func() {
		_, err := r.s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute, Wait: time.Minute})
		reply <- err
	}()
	redistest.Eventually(t, "b waits", func() bool { return r.s.hasPosition("b") })
	r.s.waiters.mu.Lock()
	for _, w := range r.s.waiters.byTicket {
		r.position = w.position
	}
	r.s.waiters.mu.Unlock()
	end(storeapi.ErrMayReconnect)
	if err := <-reply; err != storeapi.ErrMayReconnect {
		t.Fatalf("got %v, want %v", err, storeapi.ErrMayReconnect)
	}
	return r
}

func (r *reservation) wantQueued(want bool) {
	r.Helper()
	if isQueued(r, r.other, "b", "x") != want {
		r.Errorf("b waits: %v", !want)
	}
}

// wantHolder checks that uid holds x.
func (r *reservation) wantHolder(uid string) holdfast.Holder {
	r.Helper()
	state, err := r.other.Get(r.Context(), "x")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].UID != uid {
		r.Fatalf("x is held by %+v (%v), want %s", state.Holders, err, uid)
	}
	return state.Holders[0]
}

// repeat retries the request of b, without waiting.
func (r *reservation) repeat() (holdfast.Grant, error) {
	return r.other.Lock(r.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute})
}

// expire ends the grace period.
func (r *reservation) expire() {
	close(r.over)
	r.s.tasks.Wait()
}

func TestReservedPositionExpires(t *testing.T) {
	r := reserved(t)
	r.wantQueued(true)
	r.s.waiters.reconcile(t.Context()) // the position is not an orphan
	r.wantQueued(true)
	r.other.enqueue(t, "c", "x", "1")
	r.expire()
	r.wantQueued(false)
	unlock(t, r.other, "a", r.held)
	r.wantHolder("c")
}

// After a failover, Redis may lack the reservation. The server repeats it, or the position would outlast the grace period.
func TestReservationLostInFailoverIsRepeated(t *testing.T) {
	r := reserved(t)
	waiter, field := "{holdfast}:w:"+r.position, "@"+r.s.id
	ticket := r.redis.Do("HGET", waiter, field)
	r.redis.Do("HSET", waiter, field, strings.TrimPrefix(ticket, "-"))
	r.s.waiters.reconcile(t.Context())
	if again := r.redis.Do("HGET", waiter, field); again != ticket {
		t.Errorf("the server attends to the position by %q, want %q", again, ticket)
	}
	r.expire()
	r.wantQueued(false)
}

// A server that has only reserved positions must still send heartbeats: otherwise they would be swept early.
func TestReservedPositionNeedsHeartbeats(t *testing.T) {
	r := reserved(t)
	r.redis.Do("DEL", "{holdfast}:servers")
	if _, err := r.s.tick(t.Context(), "0"); err != nil {
		t.Fatal(err)
	}
	if r.redis.Do("ZSCORE", "{holdfast}:servers", "lost") == "" {
		t.Error("the server has sent no heartbeat")
	}
	r.expire()
}

func TestClientFindsReservedPosition(t *testing.T) {
	for name, server := range map[string]func(*reservation) *Store{
		"at the same server": func(r *reservation) *Store { return r.s },
		"at another server":  func(r *reservation) *Store { return r.other },
	} {
		t.Run(name, func(t *testing.T) {
			r := reserved(t)
			r.other.enqueue(t, "c", "x", "1")
			if position := server(r).enqueue(t, "b", "x", "2"); position != r.position {
				t.Errorf("queue position %s, want %s", position, r.position)
			}
			r.expire()
			r.wantQueued(true)
			if _, err := server(r).run(t.Context(), r.s.scripts.leave, r.position, server(r).id, "2", "over"); err != nil {
				t.Fatal(err)
			}
			r.wantQueued(false)
		})
	}
}

// If a retry is rejected, the reserved position of the earlier request must not be granted later.
func TestRefusalEndsReservation(t *testing.T) {
	r := reserved(t)
	if _, err := r.repeat(); holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Errorf("got %v, want locked", err)
	}
	r.wantQueued(false)
	r.expire()
}

func TestGrantAtReservedPosition(t *testing.T) {
	t.Run("is revoked", func(t *testing.T) {
		r := reserved(t)
		r.other.enqueue(t, "c", "x", "1")
		unlock(t, r.other, "a", r.held)
		r.wantHolder("b")
		r.expire()
		r.wantHolder("c")
	})
	t.Run("is kept if the client reconnects", func(t *testing.T) {
		r := reserved(t)
		unlock(t, r.other, "a", r.held)
		holder := r.wantHolder("b")
		if grant, err := r.repeat(); err != nil || grant.Tokens[0].Version != holder.Version {
			t.Errorf("got %v, %v, want the version of %+v", grant, err, holder)
		}
		r.expire()
		r.wantHolder("b")
	})
}

// The same is true if the request is granted just when its client loses the server: without a wait, or when the server has just
// claimed the grant.
func TestUndeliveredGrantIsReserved(t *testing.T) {
	atOnce := func(r *reservation) {
		ctx, end := context.WithCancelCause(r.Context())
		end(storeapi.ErrMayReconnect)
		token := lock(r, r.s, "b", "x", time.Minute)
		req := holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x")}
		if err := r.s.revokeUndelivered(ctx, fastRevocation(req.UID, encodeAsks(req), int64(token.Version))); err != storeapi.ErrMayReconnect {
			r.Errorf("got %v, want %v", err, storeapi.ErrMayReconnect)
		}
	}
	claimed := func(r *reservation) {
		held := lock(r, r.other, "a", "x", time.Minute)
		w := r.s.waiters.attach(request{"b", "x\x00x"})
		w.position = r.s.enqueue(r, "b", "x", w.ticket)
		unlock(r, r.other, "a", held)
		if outcome, _, err := r.s.waiters.claim(r.Context(), w); err != nil || outcome != statusGranted {
			r.Fatalf("claim: got %q, %v, want a grant", outcome, err)
		}
		r.s.waiters.reserve(w, func() {})
	}
	for name, test := range map[string]struct {
		grant     func(*reservation)
		comesBack bool
		end       func(*reservation)
	}{
		"expires":                          {atOnce, false, (*reservation).expire},
		"ends when the server stops":       {atOnce, false, func(r *reservation) { r.s.Stop(); r.s.tasks.Wait() }},
		"is kept if the client reconnects": {atOnce, true, (*reservation).expire},
		"expires after its claim":          {claimed, false, (*reservation).expire},
	} {
		t.Run(name, func(t *testing.T) {
			server := redistest.Start(t)
			r := &reservation{T: t, s: bare(t, server, "lost"), other: bare(t, server, "other")}
			r.reservesUntil(make(chan time.Time))
			test.grant(r)
			r.wantHolder("b")
			if test.comesBack {
				if _, err := r.repeat(); err != nil {
					t.Error(err)
				}
			}
			test.end(r)
			if state, err := r.other.Get(t.Context(), "x"); err != nil || len(state.Holders) > 0 != test.comesBack {
				t.Errorf("x is held by %+v (%v), want a holder: %v", state.Holders, err, test.comesBack)
			}
		})
	}
}
