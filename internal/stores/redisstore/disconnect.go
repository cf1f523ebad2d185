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

// A client may disconnect while Redis grants its request, or while the server claims its grant. Such an undelivered grant is
// revoked (rule 9), with the arguments for revoke.lua from the answer of the script. Holds stay if the owner has asked for them
// again since, through any server.
//
// If the ctx of the request has ended with [storeapi.ErrMayReconnect], the client may reconnect. Then its queue position or its
// grant stays reserved for Options.GracePeriod before it is removed or revoked.

// beginWaiting adds to s.waiting, unless the store is closed.
func (s *Store) beginWaiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping() {
		return false
	}
	s.waiting.Add(1)
	return true
}

// later calls f after Options.GracePeriod, the time for a client to reconnect, or earlier when the store is closed.
func (s *Store) later(f func(closed bool)) {
	if !s.beginWaiting() {
		f(true)
		return
	}
	go func() {
		defer s.waiting.Done()
		select {
		case <-s.after(s.options.GracePeriod):
			f(false)
			s.expiresIn(0) // tick at once: after a revoked upgrade, the shared hold may expire before the next heartbeat
		case <-s.closing:
			f(true)
		}
	}()
}

// reserve detaches a request whose client may reconnect. It calls left if the client does not, and the waiter has left the queue.
func (q *waiters) reserve(w *waiter, left func()) {
	q.mu.Lock()
	w.requests--
	switch {
	case w.ended && w.grant != nil: // claimed just now
		q.mu.Unlock()
		q.store.later(func(bool) { _, _ = q.store.giveUp(w.uid, w.tokens) })
		return
	case w.ended || w.requests > 0: // another request waits at this position
		q.mu.Unlock()
		return
	}
	q.end(w)
	q.reserved[w.ticket] = struct{}{}
	position := w.position
	q.mu.Unlock()
	_, err := q.store.run(context.Background(), q.store.scripts.reserve, position, q.store.id, w.ticket)
	q.store.later(func(closed bool) {
		if closed {
			return // the position stays until other servers consider this one dead
		}
		q.mu.Lock()
		delete(q.reserved, w.ticket)
		q.mu.Unlock()
		if err == nil {
			var answer []rueidis.RedisMessage
			answer, err = q.store.run(context.Background(), q.store.scripts.leave, position, q.store.id, "-"+w.ticket, "gone")
			if status(answer) == statusLeft {
				left()
			}
		}
		if err != nil {
			q.store.reconcileSoon() // the request may still be queued
		}
	})
}

// deliver is readGrant for a client that may have disconnected: its grant is then revoked.
func (s *Store) deliver(ctx context.Context, answer []rueidis.RedisMessage, req holdfast.LockRequest, sent time.Time) (holdfast.Grant, error) {
	if ctx.Err() != nil {
		if args := revocation(req.UID, encodeAsks(req), answer); args != nil {
			return holdfast.Grant{}, s.revokeUndelivered(ctx, args)
		}
	}
	return s.readGrant(answer, req, sent, sent)
}

// fastRevocation returns the arguments of revoke.lua for a grant of the fast path.
func fastRevocation(uid, asks string, version int64) []string {
	number := strconv.FormatInt(version, 10)
	return []string{uid, asks, number, number}
}

// revocation returns the arguments of revoke.lua for the grant in an answer; nil if there is none.
func revocation(uid, asks string, answer []rueidis.RedisMessage) []string {
	if len(answer) == 1 && answer[0].IsInt64() {
		version, _ := answer[0].AsInt64()
		return fastRevocation(uid, asks, version)
	}
	n := 2 + (strings.Count(asks, "\x00")+1)/2
	if status(answer) != statusGranted || len(answer) <= n {
		return nil
	}
	versions := make([]string, 0, n)
	for f := (fields{answer[2:n]}); len(f.rest) > 0; {
		versions = append(versions, strconv.FormatInt(f.number(), 10))
	}
	args := []string{uid, asks, strings.Join(versions, " ")}
	for f := (fields{answer[n:]}); len(f.rest) > 0; {
		args = append(args, f.text())
	}
	return args
}

// uncounted replaces the version of new holds in an answer of claim, if other servers also deliver the grant, and Redis does not
// count the answers.
const uncounted = "-1"

// setGrant keeps the answer to the claim sent at `sent`, for the given number of clients. The caller must hold q.mu.
func (q *waiters) setGrant(w *waiter, answer []rueidis.RedisMessage, sent time.Time, clients int) {
	w.grant, w.claimed = answer, sent
	args := revocation(w.uid, w.asks, answer)
	if args == nil {
		return // readGrant reports the error
	}
	words, versions := strings.Split(w.asks, "\x00"), strings.Fields(args[2])
	w.tokens = make([]holdfast.Token, len(versions))
	for i, text := range versions {
		version, _ := strconv.ParseUint(text, 10, 64)
		w.tokens[i] = holdfast.Token{Key: words[2*i+1], Version: version}
	}
	known := answeredGrant{spare: clients - 1, uncounted: args[3] == uncounted}
	if len(args) > 4 {
		known.upgrade = args
	}
	if known.spare > 0 || known.uncounted || known.upgrade != nil {
		q.store.answered.add(w.uid, w.tokens, known)
	}
}

// giveUpLater gives up the grant of a waiter for a client that has got another answer. Only lockWaiting may call it.
func (q *waiters) giveUpLater(w *waiter) {
	q.store.waiting.Go(func() { _, _ = q.store.giveUp(w.uid, w.tokens) })
}

// revokeUndelivered revokes a grant after its client has disconnected, and returns the error for the client.
func (s *Store) revokeUndelivered(ctx context.Context, args []string) error {
	if context.Cause(ctx) == storeapi.ErrMayReconnect {
		s.later(func(bool) { _, _ = s.revoke(args) })
		return storeapi.ErrMayReconnect
	}
	if left, err := s.revoke(args); err != nil || left == storeapi.RevokeUnknown {
		return holdfast.Unknown(context.Cause(ctx))
	}
	return whyEnded(ctx)
}

// whyEnded returns the error for a request that has left the queue because its ctx has ended. If this server has ended the ctx,
// the client is still connected, and relies on the answer. But Redis may have reserved the position, or its grant, if this server
// counted as dead a moment ago.
func whyEnded(ctx context.Context) error {
	cause := context.Cause(ctx)
	if holdfast.ErrorCode(cause) == holdfast.CodeUnavailable {
		return holdfast.Unknown(cause)
	}
	return cause
}

// revoke revokes a grant for an answer that was not delivered. If Redis does not answer, revoke continues in the background, and
// returns an error with an unknown outcome. The script can be repeated: it ends only the versions that it names, and only if no
// other answer delivers them.
func (s *Store) revoke(args []string) (storeapi.RevokeResult, error) {
	args = append(slices.Clone(args), rand.Text()) // identifies the answer
	sent := time.Now()
	answer, err := s.run(context.Background(), s.scripts.revoke, args...)
	if err != nil || !s.rememberRevocation(sent, args) {
		s.revokeAgain(args)
	}
	if err != nil {
		return storeapi.RevokeUnknown, holdfast.Unknown(err)
	}
	if status(answer) != "certain" {
		return storeapi.RevokeUnknown, nil
	}
	return storeapi.StillHeld, nil // or nothing was left
}

// revokeAgain repeats a revocation that Redis may lack.
func (s *Store) revokeAgain(args []string) {
	s.followUp(func() error {
		sent := time.Now()
		_, err := s.run(context.Background(), s.scripts.revoke, args...)
		if err == nil && !s.rememberRevocation(sent, args) {
			return errRestoring
		}
		return err
	})
}
