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

// waiters tracks the requests that are waiting at this server. Redis refers to each waiter by its
// ticket.
type waiters struct {
	store   *Store
	leaving chan struct{} // a semaphore that limits concurrent calls of leave.lua to maxLeaving

	mu        sync.Mutex // guards the fields below
	byRequest map[request]*waiter
	byTicket  map[string]*waiter
	reserved  map[string]struct{} // tickets whose positions are reserved for clients that may reconnect
	tickets   uint64
}

// waiter is one queue position, together with the requests at this server that wait for it. There
// is usually one request, but an owner may retry before the first attempt has returned.
type waiter struct {
	request
	ticket string // identifies the waiter in Redis

	claiming chan struct{} // a semaphore: one request claims the grant on behalf of all

	// Guarded by waiters.mu.
	requests int // number of requests that are waiting
	// A request that times out checks once more whether it has been granted. timedOut is the number
	// of requests that are making this check.
	timedOut    int
	position    string                 // position in the queue; empty until known
	lastRequest *holdfast.LockRequest  // the latest request; set together with position
	since       time.Time              // when the first request arrived
	woken       chan struct{}          // closed when the waiter may have been granted
	ended       bool                   // Redis no longer has this waiter
	grant       []rueidis.RedisMessage // the claimed grant, if any; each request must deliver or revoke it
	tokens      []holdfast.Token       // the tokens in grant
	claimedAt   time.Time              // when the claim was sent
}

// request identifies a lock request, so that a retry finds the same waiter.
type request struct{ uid, asks string }

// Statuses that the claim and leave scripts return for a waiter, other than rejections.
const (
	statusGranted = "granted"
	statusWaiting = "waiting" // not granted yet
	statusShared  = "shared"  // granted, and other servers also have requests waiting for this grant
	statusGone    = "gone"    // Redis has no such waiter for this server
	statusLeft    = "left"    // the waiter has left the queue
	statusStays   = "stays"   // the waiter stays queued, because other requests still wait for it
)

// receiveWakeups handles this server's wake-up channel until ctx is done. There are three kinds of
// messages:
//
//   - "TICKET": the waiter with this ticket has been granted.
//   - "+MS": a hold expires in MS milliseconds.
//   - "!RESPONSE": another server responds to an announcement.
func (s *Store) receiveWakeups(ctx context.Context) {
	s.conn.Subscribe(ctx, s.keys[0]+"wake:"+s.id, s.reconcileSoon, func(message string) {
		left, expires := strings.CutPrefix(message, "+")
		if reply, is := strings.CutPrefix(message, "!"); is {
			s.receiveResponse(reply)
		} else if !expires {
			s.waiters.wake(message)
		} else if ms, err := strconv.ParseInt(left, 10, 64); err == nil {
			s.expiresIn(ms)
		}
	})
}

// lockWaiting runs lock.lua and, if the request is queued, waits for the grant. Once the request is
// queued, lockWaiting releases its latch and sets *queuedAt to the start of the wait.
func (q *waiters) lockWaiting(ctx context.Context, req holdfast.LockRequest, args []string, guard *latch.Guard, queuedAt *time.Time) (holdfast.Grant, error) {
	if !q.store.addTask() {
		return holdfast.Grant{}, errClosed()
	}
	defer q.store.tasks.Done()

	deadline := time.Now().Add(req.Wait)
	timeout := time.After(req.Wait)
	// queued records whether Redis has queued the request. From then on, every error is reported as
	// an unknown outcome. Redis may have granted the request in the meantime, and the hold may even
	// have expired already.
	queued := false
	for {
		w := q.attach(request{req.UID, encodeAsks(req)})
		args[3] = q.store.id + " " + w.ticket + " " + millis(q.store.options.GracePeriod)
		sent := time.Now()
		reply, err := q.store.runLock(ctx, &req, args)
		if (err != nil || status(reply) != statusWaiting) && q.detach(w) {
			q.revokeInBackground(w)
		}
		if err != nil {
			// The script may have queued the request despite the error, or may be about to.
			// Reconciling removes such a leftover queue position.
			q.store.reconcileSoon()
			if queued {
				err = holdfast.Unknown(err)
			}
			return holdfast.Grant{}, err
		}
		if status(reply) != statusWaiting {
			return q.store.deliver(ctx, reply, req, sent)
		}
		if !queued {
			waited, _ := reply[3].AsInt64() // time already spent waiting at another server
			queued, *queuedAt = true, sent.Add(-time.Duration(waited)*time.Millisecond)
		}
		guard.Release()
		if !q.setPosition(w, &req, reply) {
			continue
		}
		// Check whether a failover has happened since the script was sent, because the new primary
		// may have lost this queue position. With no changes to record, recordChanges does only
		// that check.
		if !q.store.recordChanges(sent) {
			q.store.reconcileSoon()
		}
		began := *queuedAt
		outcome, reply, err := q.awaitGrant(ctx, w, timeout, func() { q.store.addToHistory(&req, holdfast.Grant{}, context.Canceled, sent, began) })
		q.store.counts.waited(w.since, outcome)
		if outcome == statusStays {
			// The waiter is still in the queue, so the history must not record an abandoned wait.
			*queuedAt = time.Time{}
		}
		switch {
		case err != nil:
			return holdfast.Grant{}, err
		case outcome != statusGone:
			q.mu.Lock()
			// Use the time at which the claim was sent. The claim may have been sent by another
			// request of this waiter.
			sent := w.claimedAt
			q.mu.Unlock()
			return q.store.readGrant(reply, req, began, sent)
		// Redis no longer has the waiter, and the wait time is over. Make one last attempt, without
		// queuing.
		case time.Until(deadline) <= 0:
			args[3] = ""
			sent := time.Now()
			reply, err := q.store.runLock(ctx, &req, args)
			if err != nil {
				return holdfast.Grant{}, holdfast.Unknown(err)
			}
			return q.store.deliver(ctx, reply, req, sent)
		}
	}
}

// attach adds a request to the waiter for r, which it creates if necessary, and returns the waiter.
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

// detach removes one request from w and reports whether w has a grant. It does not notify Redis.
func (q *waiters) detach(w *waiter) (granted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.requests--
	if w.requests == 0 {
		q.end(w)
	}
	return w.grant != nil
}

// end unregisters w, so that a retry of its request creates a new waiter. The caller must hold
// q.mu.
func (q *waiters) end(w *waiter) {
	w.ended = true
	if q.byRequest[w.request] == w {
		delete(q.byRequest, w.request)
	}
	delete(q.byTicket, w.ticket)
}

// setPosition stores in w the queue position that lock.lua returned in reply. It reports whether
// the request can wait on w.
//
// While the script was running, another request of the same waiter may have ended w. If w ended
// with a grant for the same position, this request shares the grant. If w ended in any other way,
// setPosition detaches the request and returns false. The caller must then resend the request.
func (q *waiters) setPosition(w *waiter, req *holdfast.LockRequest, reply []rueidis.RedisMessage) bool {
	position, _ := reply[1].ToString()
	if ms, err := reply[2].AsInt64(); err == nil {
		q.store.expiresIn(ms)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.ended && (w.position != position || w.grant == nil) {
		w.requests--
		if w.grant != nil {
			q.revokeInBackground(w)
		}
		return false
	}
	w.position, w.lastRequest = position, req
	return true
}

// wake makes the requests of the waiter with the given ticket check for a grant.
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

// awaitGrant waits until w is granted, timeout fires or ctx is done, and then detaches the request.
// If that was the last request, the waiter leaves the queue and any undelivered grant is revoked.
//
// If ctx was canceled with [storeapi.ErrMayReconnect], the position is reserved for the grace
// period instead. If the client does not return in that time, the waiter leaves the queue and
// onLeave is called.
func (q *waiters) awaitGrant(ctx context.Context, w *waiter, timeout <-chan time.Time, onLeave func()) (string, []rueidis.RedisMessage, error) {
	for {
		q.mu.Lock()
		woken := w.woken
		q.mu.Unlock()
		select {
		case <-woken:
		case <-timeout:
			outcome, reply, err := q.leave(ctx, w, "over")
			if outcome == statusGranted && ctx.Err() != nil { // the client has given up in the meantime
				return "", nil, q.store.abandonGrant(ctx, func() (storeapi.RevokeResult, error) { return q.store.revokeGrant(w.uid, w.tokens) })
			}
			return outcome, reply, err
		case <-ctx.Done():
		case <-q.store.closing:
			return q.stopWaiting(w)
		}
		if context.Cause(ctx) == storeapi.ErrMayReconnect {
			q.reserve(w, onLeave)
			return "", nil, storeapi.ErrMayReconnect
		}
		if ctx.Err() != nil {
			if q.store.stopping() && holdfast.ErrorCode(context.Cause(ctx)) == holdfast.CodeUnavailable {
				return q.stopWaiting(w) // the server canceled the request, not the client
			}
			outcome, _, err := q.leave(ctx, w, "gone")
			remains := storeapi.Revoked
			if outcome == statusGranted {
				remains, err = q.store.revokeGrant(w.uid, w.tokens)
			}
			if err != nil || remains == storeapi.RevokeUnknown {
				return "", nil, holdfast.Unknown(context.Cause(ctx))
			}
			if outcome == statusStays {
				return statusStays, nil, cancellationError(ctx)
			}
			return "", nil, cancellationError(ctx)
		}
		outcome, reply, err := q.claim(ctx, w)
		switch {
		case ctx.Err() != nil:
			// The next iteration handles the cancellation.
		case err != nil:
			if outcome, _, _ := q.leave(ctx, w, "gone"); outcome == statusGranted {
				q.revokeInBackground(w)
			}
			return "", nil, holdfast.Unknown(err)
		case outcome != statusWaiting:
			q.detach(w)
			return outcome, reply, nil
		}
	}
}

// stopWaiting detaches a request from w because the store is stopping. It does not notify Redis, so
// the queue position stays reserved for the client, as it would if this server had crashed.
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

// claim tells Redis that this server is about to deliver the grant of w, and fetches that grant.
// One claim serves all requests of w. It must succeed before the grant is delivered to a client,
// because other servers may revoke a grant that has not been claimed.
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
	// Run the script to completion even if ctx is canceled, because the other requests of w may be
	// waiting for the same grant.
	reply, err := q.runClaim(w, q.store.scripts.claim, position, q.store.id, w.ticket)
	if err == nil && status(reply) == statusShared {
		reply, err = q.runClaim(w, q.store.scripts.leave, position, q.store.id, w.ticket, "over")
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		w.wake() // let the other requests of w retry the claim
		return "", nil, err
	}
	switch status := status(reply); {
	case status == statusGranted:
		q.setGrant(w, reply, sent, w.requests+w.timedOut)
		q.end(w)
	// Keep waiting if there is no grant yet. Also keep waiting if a retry has given w a new queue
	// position while the script was running, because the reply is about the old position.
	case status == statusWaiting || w.position != position:
		return statusWaiting, nil, nil
	default:
		q.end(w)
	}
	w.wake()
	return w.outcome()
}

// runClaim runs the claim or leave script. If the reply is lost, any grant that the script claimed
// is revoked in the background.
func (q *waiters) runClaim(w *waiter, script *script, args ...string) ([]rueidis.RedisMessage, error) {
	message, lost, err := q.store.runSavingReply(context.Background(), q.store.window(), script, args)
	if err != nil {
		q.store.revokeLost(lost, func(message rueidis.RedisMessage) [][]string {
			reply, _ := message.ToArray()
			return [][]string{revocation(w.uid, w.asks, reply)}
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

// leave detaches a request from w. If that was the last request, it also removes w from the queue
// in Redis. The reason argument is "gone" if the client has disconnected, and "over" if the wait
// has timed out.
//
// After a timeout, the returned reply contains one of two things. If Redis granted the request at
// the last moment, the reply contains the grant. Otherwise it lists the holds and waiters that
// block the request.
func (q *waiters) leave(ctx context.Context, w *waiter, reason string) (string, []rueidis.RedisMessage, error) {
	q.mu.Lock()
	w.requests--
	if w.ended {
		defer q.mu.Unlock()
		return w.outcome()
	}
	if w.requests == 0 {
		q.end(w)
	} else if reason == "gone" {
		q.mu.Unlock()
		return statusStays, nil, nil
	} else {
		reason = "look"
		w.timedOut++
	}
	position := w.position
	q.mu.Unlock()
	q.leaving <- struct{}{}
	sent := time.Now()
	reply, err := q.runClaim(w, q.store.scripts.leave, position, q.store.id, w.ticket, reason)
	<-q.leaving
	outcome := status(reply)
	if err != nil {
		q.store.reconcileSoon() // the waiter may still be queued
	} else if reason == "look" && outcome == statusWaiting { // a grant is ready to claim; see "look" in leave.lua
		outcome, reply, err = q.claim(ctx, w)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if reason == "look" {
		w.timedOut--
		if w.grant != nil {
			return statusGranted, w.grant, nil
		}
	}
	if err != nil {
		return "", nil, holdfast.Unknown(err)
	}
	if outcome == statusGranted {
		q.setGrant(w, reply, sent, 1+w.timedOut)
	}
	return outcome, reply, nil
}
