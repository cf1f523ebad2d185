package redisstore

import (
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// A client may disconnect after Redis has granted its request, but before the server has delivered
// the grant. The server then revokes the undelivered grant, as rule 9 in docs/guarantees.md
// requires. It runs revoke.lua with arguments taken from the reply that contained the grant. The
// script keeps any hold that its owner has since requested again, through any server.
//
// If the request's context was canceled with [storeapi.ErrMayReconnect], the client may come back.
// The server then keeps the client's queue position or grant for Options.GracePeriod.

// addTask registers a task that Close must wait for. If the store is stopping, addTask registers
// nothing and returns false.
func (s *Store) addTask() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping() {
		return false
	}
	s.tasks.Add(1)
	return true
}

// afterGracePeriod calls f once, in one of two ways. Normally it calls f(false) in the background
// after Options.GracePeriod. If the store stops before then, it calls f(true) as soon as the store
// has stopped.
func (s *Store) afterGracePeriod(f func(closed bool)) {
	if !s.addTask() {
		f(true)
		return
	}
	go func() {
		defer s.tasks.Done()
		select {
		case <-s.after(s.options.GracePeriod):
			f(false)
			// f may have revoked an upgrade from shared to exclusive, which gives the owner its
			// shared hold back. That hold may expire before the next heartbeat, so run a round of
			// maintenance now to learn its expiry.
			s.expiresIn(0)
		case <-s.closing:
			f(true)
		}
	}()
}

// reserve detaches a request whose client may reconnect, and keeps its queue position for the grace
// period. If the client does not return in that time, the waiter leaves the queue and the onLeave
// function is called.
func (q *waiters) reserve(w *waiter, onLeave func()) {
	q.mu.Lock()
	w.requests--
	switch {
	case w.ended && w.grant != nil: // the grant has already been claimed, so there is no position to keep
		q.mu.Unlock()
		q.store.afterGracePeriod(func(bool) { _, _ = q.store.revokeGrant(w.uid, w.tokens) })
		return
	case w.ended || w.requests > 0: // the waiter has ended, or another request keeps the position
		q.mu.Unlock()
		return
	}
	q.end(w)
	q.reserved[w.ticket] = struct{}{}
	position := w.position
	q.mu.Unlock()
	_, err := q.store.run(context.Background(), q.store.scripts.reserve, position, q.store.id, w.ticket)
	q.store.afterGracePeriod(func(closed bool) {
		if closed {
			// The store has stopped, so leave the position in Redis. It is removed once the other
			// servers declare this server dead.
			return
		}
		q.mu.Lock()
		delete(q.reserved, w.ticket)
		q.mu.Unlock()
		if err == nil {
			var reply []rueidis.RedisMessage
			reply, err = q.store.run(context.Background(), q.store.scripts.leave, position, q.store.id, "-"+w.ticket, "gone")
			if status(reply) == statusLeft {
				onLeave()
			}
		}
		if err != nil {
			q.store.reconcileSoon() // the request may still be queued
		}
	})
}

// deliver returns the grant in reply, like readGrant. If ctx is done, the client has disconnected,
// and deliver revokes the grant instead, if it is revocable.
func (s *Store) deliver(ctx context.Context, reply []rueidis.RedisMessage, req holdfast.LockRequest, sent time.Time) (holdfast.Grant, error) {
	if ctx.Err() != nil && storeapi.Revocable(req.UID) {
		if args := revocation(req.UID, encodeAsks(req), reply); args != nil {
			return holdfast.Grant{}, s.revokeUndelivered(ctx, args)
		}
	}
	return s.readGrant(reply, req, sent, sent)
}

// fastRevocation returns the arguments of revoke.lua for a fast-path grant.
func fastRevocation(uid, asks string, version int64) []string {
	number := strconv.FormatInt(version, 10)
	return []string{uid, asks, number, number}
}

// revocation returns the arguments of revoke.lua for the grant in reply, or nil if reply is not a
// grant.
func revocation(uid, asks string, reply []rueidis.RedisMessage) []string {
	if len(reply) == 1 && reply[0].IsInt64() {
		version, _ := reply[0].AsInt64()
		return fastRevocation(uid, asks, version)
	}
	n := 2 + (strings.Count(asks, "\x00")+1)/2
	if status(reply) != statusGranted || len(reply) <= n {
		return nil
	}
	versions := make([]string, 0, n)
	for f := (fields{reply[2:n]}); len(f.rest) > 0; {
		versions = append(versions, strconv.FormatInt(f.number(), 10))
	}
	args := []string{uid, asks, strings.Join(versions, " ")}
	for f := (fields{reply[n:]}); len(f.rest) > 0; {
		args = append(args, f.text())
	}
	return args
}

// uncounted marks a grant that must not be revoked. claim.lua returns this value instead of the
// version of the new holds.
//
// An owner can wait for the same grant at several servers, and each of them sends a response. Redis
// normally counts these responses, and ends the hold only when all of them have been revoked. If
// Redis has not counted them, revoking one could end a hold that the owner has received from
// another server.
const uncounted = "-1"

// setGrant stores a claimed grant in w. sentAt is when the claim was sent, and the clients argument
// is the number of requests that will receive the grant. The caller must hold q.mu.
func (q *waiters) setGrant(w *waiter, reply []rueidis.RedisMessage, sentAt time.Time, clients int) {
	w.grant, w.claimedAt = reply, sentAt
	args := revocation(w.uid, w.asks, reply)
	if args == nil {
		return // the reply is malformed; readGrant returns an error for it later
	}
	words, versions := strings.Split(w.asks, "\x00"), strings.Fields(args[2])
	w.tokens = make([]holdfast.Token, len(versions))
	for i, text := range versions {
		version, _ := strconv.ParseUint(text, 10, 64)
		w.tokens[i] = holdfast.Token{Key: words[2*i+1], Version: version}
	}
	info := grantInfo{spare: clients - 1, uncounted: args[3] == uncounted}
	if len(args) > 4 {
		info.upgrade = args
	}
	if info.spare > 0 || info.uncounted || info.upgrade != nil {
		q.store.grantInfos.add(w.uid, w.tokens, info)
	}
}

// revokeInBackground revokes the grant of w on behalf of one request. That request was counted as a
// recipient of the grant, but will not deliver the grant to its client.
//
// revokeInBackground may be called only while lockWaiting is running. It adds a task to
// Store.tasks, which is safe only as long as Close cannot finish waiting for that group.
// lockWaiting guarantees this, because it is one of the tasks itself.
func (q *waiters) revokeInBackground(w *waiter) {
	q.store.tasks.Go(func() { _, _ = q.store.revokeGrant(w.uid, w.tokens) })
}

// revokeUndelivered revokes a grant whose client has disconnected, and returns the error with which
// the request fails. args are the arguments of revoke.lua.
func (s *Store) revokeUndelivered(ctx context.Context, args []string) error {
	return s.abandonGrant(ctx, func() (storeapi.RevokeResult, error) { return s.revoke(args) })
}

// abandonGrant is like revokeUndelivered, but calls the given function to revoke the grant. If the
// client may reconnect, the call is delayed by the grace period.
func (s *Store) abandonGrant(ctx context.Context, revoke func() (storeapi.RevokeResult, error)) error {
	if context.Cause(ctx) == storeapi.ErrMayReconnect {
		s.afterGracePeriod(func(bool) { _, _ = revoke() })
		return storeapi.ErrMayReconnect
	}
	if left, err := revoke(); err != nil || left == storeapi.RevokeUnknown {
		return holdfast.Unknown(context.Cause(ctx))
	}
	return cancellationError(ctx)
}

// cancellationError returns the error for a request that left the queue because ctx is done.
//
// If the client canceled ctx, the error is simply the cause of the cancellation. If the server
// canceled ctx, the client is still connected and will act on the error. The error then reports an
// unknown outcome, because the request may still exist in Redis. That happens if the other servers
// have recently declared this server dead: Redis then reserves the request's queue position or
// grant.
func cancellationError(ctx context.Context) error {
	cause := context.Cause(ctx)
	if holdfast.ErrorCode(cause) == holdfast.CodeUnavailable {
		return holdfast.Unknown(cause)
	}
	return cause
}

// revoke runs revoke.lua with args to revoke an undelivered grant. If Redis does not reply, revoke
// returns an error with an unknown outcome, and retries in the background.
//
// Retrying is safe because the script is idempotent. It ends only holds that have the versions in
// args, and it keeps any hold that another response also delivers.
func (s *Store) revoke(args []string) (storeapi.RevokeResult, error) {
	if uid := args[0]; !storeapi.Revocable(uid) {
		return storeapi.RevokeUnknown, nil
	}
	args = append(slices.Clone(args), rand.Text()) // a unique ID, by which Redis recognizes a retry of this revocation
	sent := time.Now()
	reply, err := s.run(context.Background(), s.scripts.revoke, args...)
	if err != nil || !s.recordRevocation(sent, args) {
		s.retryRevoke(args)
	}
	if err != nil {
		return storeapi.RevokeUnknown, holdfast.Unknown(err)
	}
	if status(reply) != "certain" {
		return storeapi.RevokeUnknown, nil
	}
	// The revocation succeeded. The owner may still have some of the holds, for example from an
	// earlier grant, but revoke.lua does not report that. StillHeld is the safer assumption.
	return storeapi.StillHeld, nil
}

// retryRevoke retries, in the background, a revocation that Redis may have missed or lost.
func (s *Store) retryRevoke(args []string) {
	s.retryInBackground(func() error {
		sent := time.Now()
		_, err := s.run(context.Background(), s.scripts.revoke, args...)
		if err == nil && !s.recordRevocation(sent, args) {
			return errRestoring
		}
		return err
	})
}
