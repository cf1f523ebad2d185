package redisstore

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
)

// waiters has the queue positions of the requests that wait at this server. Redis identifies each by its ticket.
type waiters struct {
	store   *Store
	leaving chan struct{} // a semaphore; see maxLeaving

	mu        sync.Mutex // guards the fields below
	byRequest map[request]*waiter
	byTicket  map[string]*waiter
	reserved  map[string]struct{} // tickets of waiters whose position is reserved
	tickets   uint64
}

// waiter is a queue position with its requests at this server. That is usually one, but an owner may repeat its request before
// the first answer.
type waiter struct {
	request
	ticket string // identifies the waiter in Redis

	claiming chan struct{} // a semaphore: one of the requests claims the grant for all of them

	// Guarded by waiters.mu.
	requests int                    // the number of requests that wait
	looking  int                    // the number of requests whose wait is over, but which still get the grant if there is one
	position string                 // in the queue; "" until it is known
	asked    *holdfast.LockRequest  // the last of these requests, once the position is known
	since    time.Time              // when the first request arrived
	woken    chan struct{}          // closed when the waiter may have been granted
	ended    bool                   // Redis no longer has this waiter
	grant    []rueidis.RedisMessage // the claimed grant that has ended it, or nil. Each request must deliver the grant or give it up
	tokens   []holdfast.Token       // of the grant
	claimed  time.Time              // when the claim was sent
}

// request identifies a repeated request.
type request struct{ uid, asks string }

// The answers of the scripts claim and leave about a waiter, except a refusal.
const (
	statusGranted = "granted"
	statusWaiting = "waiting" // not granted yet
	statusShared  = "shared"  // other servers also deliver the grant
	statusGone    = "gone"    // this server has no such waiter in Redis
	statusLeft    = "left"    // the waiter has left the queue
	statusStays   = "stays"   // it has not, since other requests wait at its position
)

// receiveWakeups receives the tickets of granted waiters, the time until short holds expire, and the answers to announcements.
func (s *Store) receiveWakeups(ctx context.Context) {
	s.conn.Subscribe(ctx, s.keys[0]+"wake:"+s.id, s.reconcileSoon, func(message string) {
		left, expires := strings.CutPrefix(message, "+")
		if answer, is := strings.CutPrefix(message, "!"); is {
			s.receiveAnswer(answer)
		} else if !expires {
			s.waiters.wake(message)
		} else if ms, err := strconv.ParseInt(left, 10, 64); err == nil {
			s.expiresIn(ms)
		}
	})
}

// lockWaiting runs the script lock, and waits for the grant if necessary. When the request is queued, it ends the turn, and sets
// since to the time.
func (q *waiters) lockWaiting(ctx context.Context, req holdfast.LockRequest, args []string, turn *latch.Guard, since *time.Time) (holdfast.Grant, error) {
	if !q.store.beginWaiting() {
		return holdfast.Grant{}, errClosed()
	}
	defer q.store.waiting.Done()

	deadline := time.Now().Add(req.Wait)
	timeout := time.After(req.Wait)
	queued := false // if true, the request may have been granted, and the hold may have expired
	for {
		w := q.attach(request{req.UID, encodeAsks(req)})
		args[3] = q.store.id + " " + w.ticket + " " + millis(q.store.options.GracePeriod)
		sent := time.Now()
		answer, err := q.store.runLock(ctx, &req, args)
		if (err != nil || status(answer) != statusWaiting) && q.detach(w) {
			q.giveUpLater(w)
		}
		if err != nil {
			q.store.reconcileSoon() // the request may still be queued, now or in a moment
			if queued {
				err = holdfast.Unknown(err)
			}
			return holdfast.Grant{}, err
		}
		if status(answer) != statusWaiting {
			return q.store.deliver(ctx, answer, req, sent)
		}
		if !queued {
			waited, _ := answer[3].AsInt64() // at another server, if the client has lost that
			queued, *since = true, sent.Add(-time.Duration(waited)*time.Millisecond)
		}
		turn.Release()
		if !q.setPosition(w, &req, answer) {
			continue
		}
		if !q.store.note(sent) { // the position may be from before a failover
			q.store.reconcileSoon()
		}
		began := *since
		outcome, answer, err := q.awaitGrant(ctx, w, timeout, func() { q.store.rememberLock(&req, holdfast.Grant{}, context.Canceled, sent, began) })
		q.store.counts.waited(w.since, outcome)
		if outcome == statusStays {
			*since = time.Time{} // the wait is not over
		}
		switch {
		case err != nil:
			return holdfast.Grant{}, err
		case outcome != statusGone:
			q.mu.Lock()
			sent := w.claimed // by any of the waiter's requests
			q.mu.Unlock()
			return q.store.readGrant(answer, req, began, sent)
		case time.Until(deadline) <= 0: // a last attempt without a wait
			args[3] = ""
			sent := time.Now()
			answer, err := q.store.runLock(ctx, &req, args)
			if err != nil {
				return holdfast.Grant{}, holdfast.Unknown(err)
			}
			return q.store.deliver(ctx, answer, req, sent)
		}
	}
}

// attach adds a request to its waiter, and returns the waiter. detach removes the request.
func (q *waiters) attach(r request) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	w, ok := q.byRequest[r]
	if !ok {
		q.tickets++
		w = &waiter{
			request:  r,
			ticket:   strconv.FormatUint(q.tickets, 36),
			since:    time.Now(),
			woken:    make(chan struct{}),
			claiming: make(chan struct{}, 1),
		}
		q.byRequest[r] = w
		q.byTicket[w.ticket] = w
	}
	w.requests++
	return w
}

// detach removes a request from its waiter, and reports whether the waiter has a grant. It does not inform Redis.
func (q *waiters) detach(w *waiter) (granted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.requests--
	if w.requests == 0 {
		q.end(w)
	}
	return w.grant != nil
}

// end removes a waiter. A repeated request then gets a new one. The caller must hold q.mu.
func (q *waiters) end(w *waiter) {
	w.ended = true
	if q.byRequest[w.request] == w {
		delete(q.byRequest, w.request)
	}
	delete(q.byTicket, w.ticket)
}

// setPosition sets the queue position of a waiter. If the waiter has ended in the meantime with another position, setPosition
// detaches the request and returns false: the request has to be sent again.
func (q *waiters) setPosition(w *waiter, req *holdfast.LockRequest, answer []rueidis.RedisMessage) bool {
	position, _ := answer[1].ToString()
	if ms, err := answer[2].AsInt64(); err == nil {
		q.store.expiresIn(ms)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.ended && (w.position != position || w.grant == nil) {
		w.requests--
		if w.grant != nil {
			q.giveUpLater(w)
		}
		return false
	}
	w.position, w.asked = position, req
	return true
}

// wake makes the requests of a waiter check whether it was granted.
func (q *waiters) wake(ticket string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w, ok := q.byTicket[ticket]; ok {
		w.wake()
	}
}

func (w *waiter) wake() {
	select {
	case <-w.woken:
	default:
		close(w.woken)
	}
}

// awaitGrant waits until the waiter is granted, timeout fires or ctx ends, and then detaches the request. If it was the last one,
// the waiter leaves the queue, and an undelivered grant is revoked. After [storeapi.ErrMayReconnect], the position stays reserved
// for the grace period instead, and awaitGrant calls left if the waiter then leaves the queue.
func (q *waiters) awaitGrant(ctx context.Context, w *waiter, timeout <-chan time.Time, left func()) (string, []rueidis.RedisMessage, error) {
	for {
		q.mu.Lock()
		woken := w.woken
		q.mu.Unlock()
		select {
		case <-woken:
		case <-timeout:
			return q.leave(ctx, w, "over")
		case <-ctx.Done():
		case <-q.store.closing:
			return q.stopWaiting(w)
		}
		if context.Cause(ctx) == storeapi.ErrMayReconnect {
			q.reserve(w, left)
			return "", nil, storeapi.ErrMayReconnect
		}
		if ctx.Err() != nil {
			if q.store.stopping() && holdfast.ErrorCode(context.Cause(ctx)) == holdfast.CodeUnavailable {
				return q.stopWaiting(w) // this server has ended the request, not the client
			}
			outcome, _, err := q.leave(ctx, w, "gone")
			remains := storeapi.Revoked
			if outcome == statusGranted {
				remains, err = q.store.giveUp(w.uid, w.tokens)
			}
			if err != nil || remains == storeapi.RevokeUnknown {
				return "", nil, holdfast.Unknown(context.Cause(ctx))
			}
			if outcome == statusStays {
				return statusStays, nil, whyEnded(ctx)
			}
			return "", nil, whyEnded(ctx)
		}
		outcome, answer, err := q.claim(ctx, w)
		switch {
		case ctx.Err() != nil:
			// The next round handles this case.
		case err != nil:
			if outcome, _, _ := q.leave(ctx, w, "gone"); outcome == statusGranted {
				q.giveUpLater(w)
			}
			return "", nil, holdfast.Unknown(err)
		case outcome != statusWaiting:
			q.detach(w)
			return outcome, answer, nil
		}
	}
}

// stopWaiting detaches a request because the store stops. Its position stays reserved, as if the server had died.
func (q *waiters) stopWaiting(w *waiter) (string, []rueidis.RedisMessage, error) {
	q.detach(w)
	return "", nil, holdfast.Unknown(errClosed())
}

func (s *Store) stopping() bool {
	select {
	case <-s.closing:
		return true
	default:
		return false
	}
}

// claim claims the grant of a waiter, once for all its requests. It must succeed before the answer to a client: after it, only
// this server can revoke the grant.
func (q *waiters) claim(ctx context.Context, w *waiter) (string, []rueidis.RedisMessage, error) {
	select {
	case w.claiming <- struct{}{}:
		defer func() { <-w.claiming }()
	case <-ctx.Done():
		return "", nil, context.Cause(ctx)
	}
	q.mu.Lock()
	if w.ended {
		defer q.mu.Unlock()
		return w.outcome()
	}
	w.woken = make(chan struct{})
	position := w.position
	q.mu.Unlock()
	sent := time.Now()
	// The script does not end with the ctx of this client, since other requests may wait for the same grant.
	answer, err := q.runClaim(w, q.store.scripts.claim, position, q.store.id, w.ticket)
	if err == nil && status(answer) == statusShared {
		answer, err = q.runClaim(w, q.store.scripts.leave, position, q.store.id, w.ticket, "over")
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		w.wake() // the other requests try again
		return "", nil, err
	}
	switch status := status(answer); {
	case status == statusGranted:
		q.setGrant(w, answer, sent, w.requests+w.looking)
		q.end(w)
	case status == statusWaiting || w.position != position: // or a repeated request has a new position
		return statusWaiting, nil, nil
	default:
		q.end(w)
	}
	w.wake()
	return w.outcome()
}

// runClaim runs claim or leave. If the answer is lost, the grant that it may have claimed is revoked later.
func (q *waiters) runClaim(w *waiter, script *script, args ...string) ([]rueidis.RedisMessage, error) {
	message, lost, err := q.store.runKeeping(context.Background(), q.store.window(), script, args)
	if err != nil {
		q.store.revokeLost(lost, func(message rueidis.RedisMessage) [][]string {
			answer, _ := message.ToArray()
			return [][]string{revocation(w.uid, w.asks, answer)}
		})
		return nil, err
	}
	return q.store.readList(context.Background(), message)
}

// outcome returns the outcome of a waiter that has ended. The caller must hold waiters.mu.
func (w *waiter) outcome() (string, []rueidis.RedisMessage, error) {
	if w.grant == nil {
		return statusGone, nil, nil
	}
	return statusGranted, w.grant, nil
}

// leave detaches a request because its client has disconnected (why is "gone") or its wait has ended ("over"). In the second
// case, the request may still be granted, or the answer names the blockers. If the waiter has no other request, it leaves the
// queue.
func (q *waiters) leave(ctx context.Context, w *waiter, why string) (string, []rueidis.RedisMessage, error) {
	q.mu.Lock()
	w.requests--
	if w.ended {
		defer q.mu.Unlock()
		return w.outcome()
	}
	if w.requests == 0 {
		q.end(w)
	} else if why == "gone" {
		q.mu.Unlock()
		return statusStays, nil, nil
	} else {
		why = "look"
		w.looking++
	}
	position := w.position
	q.mu.Unlock()
	q.leaving <- struct{}{}
	sent := time.Now()
	answer, err := q.runClaim(w, q.store.scripts.leave, position, q.store.id, w.ticket, why)
	<-q.leaving
	outcome := status(answer)
	if err != nil {
		q.store.reconcileSoon() // it may still be queued
	} else if why == "look" && outcome == statusWaiting { // granted just now
		outcome, answer, err = q.claim(ctx, w)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if why == "look" {
		w.looking--
		if w.grant != nil {
			return statusGranted, w.grant, nil
		}
	}
	if err != nil {
		return "", nil, holdfast.Unknown(err)
	}
	if outcome == statusGranted {
		q.setGrant(w, answer, sent, 1+w.looking)
	}
	return outcome, answer, nil
}
