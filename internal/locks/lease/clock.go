// Package lease contains the lease clock (rule 7), which measures the time to live of every hold. A hold expires when its exp has
// passed since it was granted or last extended, measured by the monotonic clock of this process. Changes of the wall clock do not
// affect it. Unlike in etcd, a lease belongs to one hold.
package lease

import (
	"container/heap"
	"math"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Clock keeps the deadlines of holds. It is not safe for concurrent use and starts no goroutine: the caller sleeps until
// [Clock.NextDeadline], and then gets the expired holds from [Clock.Expired].
//
// Deadlines are whole milliseconds. The start is rounded up, and a hold expires after its last millisecond
// has passed. So rounding never makes the time to live shorter.
//
// The clock also counts the answers that deliver each hold to its owner, so that an undelivered grant can be revoked (rule 9)
// unless another answer delivers the same hold.
type Clock struct {
	// OnEnd, if not nil, is called for every hold that the clock removes. held is how long it lasted, in whole
	// milliseconds.
	OnEnd func(held time.Duration)

	start  time.Time
	leases index
	queue  queue

	inherited func(key, uid string) *holdfast.Hold // see NewLeader; nil once every hold has its lease

	// firstRenewal and renewals are the numbers of the first and of the last renewal of any hold; see AsOf.
	firstRenewal, renewals uint64
}

// holdID identifies a hold: an owner has at most one on each key (rule 4).
type holdID struct{ key, uid string }

type lease struct {
	holdID
	next      *lease // in Clock.leases: another lease with the same hash
	version   uint64
	since     int64  // the time of the grant, in ms since Clock.start
	renewed   int64  // the time of the grant or of the last extension, in ms since Clock.start
	deadline  int64  // in ms since Clock.start
	nextCheck int64  // when Expired next yields the hold: at the deadline, and again later until the end of the hold is confirmed
	renewal   uint64 // the number of its last renewal; zero if an earlier clock has counted it
	index     int    // in Clock.queue
	status

	// shared is the shared hold from before an upgrade. The owner gets it back if the upgrade is revoked. It is nil without an
	// upgrade, or if an earlier leader made it.
	shared *sharedHold
}

// status is the state of one version of a hold. In the diagram of a request's life in internal/README.md, the request is held if
// delivered returns true, and undelivered otherwise.
type status struct {
	// deliveries counts the answers with this version that were sent to the owner, or are about to be.
	deliveries int32

	// reserved is set if some of these answers are kept for clients that may never ask for them.
	reserved bool

	// presumed is set if an earlier leader may have delivered the hold. Such a hold is never revoked as
	// undelivered.
	presumedDelivered bool

	// endPending is set while a command that ends the hold may be in flight. The log decides whether the hold ends, so the clock
	// alone must not extend it.
	endPending bool
}

// delivered reports whether the owner may know of the hold. Otherwise the hold may be revoked.
func (s *status) delivered() bool { return s.deliveries > 0 || s.presumedDelivered }

type sharedHold struct {
	version uint64
	status
}

// statusOf returns the status of the hold with this version: the current hold, or the shared hold from before an upgrade. For any
// other version it returns nil.
func (l *lease) statusOf(version uint64) *status {
	switch {
	case l.version == version:
		return &l.status
	case l.shared != nil && l.shared.version == version:
		return &l.shared.status
	}
	return nil
}

func New() *Clock {
	first := firstRenewal()
	return &Clock{start: time.Now(), leases: newIndex(), firstRenewal: first, renewals: first}
}

// Apply follows the events of a command that was applied at the time now, which must have a monotonic reading. It renews each
// hold that was granted or extended, and removes each hold that was released, expired or forced.
func (c *Clock) Apply(now time.Time, events []holdfast.Event) {
	at := c.roundedUp(now)
	for i := range events {
		e := &events[i]
		switch e.Type {
		case holdfast.EventGranted, holdfast.EventExtended:
			c.renew(at, e.Key, e.UID, e.Version, e.Exp)
		case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventForced:
			c.remove(at, holdID{e.Key, e.UID})
		case holdfast.EventWaiting, holdfast.EventCancelled:
		default:
			// If it were ignored, a hold might never expire.
			panic("lease: Clock.Apply does not handle events of the type " + string(e.Type))
		}
	}
}

// renew starts or restarts the time to live of a hold at the time now. The deadline moves to an earlier time only if an upgrade
// was revoked, and version is that of the shared hold from before it: the table no longer has the exp of the upgrade, so a later
// leader could not keep the deadline. If the owner does not know of the shared hold, or has unlocked it since, the hold expires
// at once.
func (c *Clock) renew(now int64, key, uid string, version uint64, exp time.Duration) {
	id := holdID{key, uid}
	hash, l := c.find(id)
	if l == nil {
		l = &lease{holdID: id, since: now}
		c.leases.add(hash, l)
		c.queue.Push(l) // heap.Fix below restores the order
	}
	switch {
	case version > l.version:
		if l.version > 0 {
			l.shared = &sharedHold{l.version, l.status}
		}
		l.version, l.status = version, status{}
	case version < l.version:
		l.deadline = 0
		if before := l.statusOf(version); before != nil {
			l.status = *before
		} else {
			l.status = status{presumedDelivered: true}
		}
		if !l.delivered() {
			exp = 0
		}
		l.version, l.shared = version, nil
	}
	l.endPending = false
	c.renewals++
	l.renewal, l.renewed = c.renewals, now
	l.deadline = max(l.deadline, now+exp.Milliseconds())
	l.nextCheck = l.deadline
	heap.Fix(&c.queue, l.index)
}

func (c *Clock) remove(now int64, id holdID) {
	hash, l := c.leases.find(id) // not c.find, since the hold is no longer in the table
	switch {
	case l != nil:
		heap.Remove(&c.queue, l.index)
		c.leases.remove(hash, l)
	case c.inherited != nil:
		l = &lease{}
	default:
		return
	}
	if c.OnEnd != nil {
		c.OnEnd(millis(now - l.since))
	}
}

// Remaining returns the time left until the hold of uid on key expires, rounded down to whole milliseconds, and the time since
// its grant. Both are zero if there is no such hold.
func (c *Clock) Remaining(key, uid string) (left, held time.Duration) {
	_, l := c.find(holdID{key, uid})
	if l == nil {
		return 0, 0
	}
	now := c.roundedUp(time.Now())
	return millis(max(0, l.deadline-now)), millis(now - l.since)
}

// Deliver records that an answer with these tokens is about to be sent to their owner. It returns the earliest
// deadline among the holds, with a monotonic reading, or the zero time if none of them exists. If the answer
// cannot be sent, the caller must call [Clock.Undelivered].
func (c *Clock) Deliver(uid string, tokens []holdfast.Token) (until time.Time) {
	first := int64(math.MaxInt64)
	c.eachLease(uid, tokens, func(l *lease, s *status) {
		s.deliveries = max(s.deliveries, s.deliveries+1) // saturates instead of overflowing
		if s == &l.status {
			first = min(first, l.deadline)
		}
	})
	if first == math.MaxInt64 {
		return time.Time{}
	}
	return c.start.Add(millis(first))
}

// Reserve is Deliver for an answer that is kept for a client that may never ask for it.
func (c *Clock) Reserve(uid string, tokens []holdfast.Token) (until time.Time) {
	c.eachLease(uid, tokens, func(_ *lease, s *status) { s.reserved = true })
	return c.Deliver(uid, tokens)
}

// Undelivered undoes a call of Deliver whose answer could not be sent. The caller must revoke the tokens that it returns: no
// other answer delivers their holds. The other holds stay. left is LeftUnknown if the owner of one of them may know nothing of it:
// perhaps only an earlier leader has delivered it, or no answer yet.
func (c *Clock) Undelivered(uid string, tokens []holdfast.Token) (undelivered []holdfast.Token, result storeapi.RevokeResult) {
	result = storeapi.Revoked
	c.eachLease(uid, tokens, func(l *lease, s *status) {
		s.deliveries--
		switch {
		case s.delivered() && (s.deliveries <= 0 || s.reserved):
			result = storeapi.RevokeUnknown
		case s.delivered():
			result = min(result, storeapi.StillHeld)
		case s == &l.status:
			s.endPending = true
			undelivered = append(undelivered, holdfast.Token{Key: l.key, Version: l.version})
		}
	})
	return undelivered, result
}

// HasDelivered reports whether one of these holds counts as delivered to its owner.
func (c *Clock) HasDelivered(uid string, tokens []holdfast.Token) bool {
	delivered := false
	c.eachLease(uid, tokens, func(_ *lease, s *status) { delivered = delivered || s.deliveries > 0 })
	return delivered
}

// Unlocked records that uid has unlocked these tokens. Tokens without a hold in the table may name a shared hold that was
// upgraded. If the upgrade is revoked as undelivered, the shared hold must not return, since its owner will not unlock it again.
func (c *Clock) Unlocked(uid string, tokens []holdfast.Token) {
	c.eachLease(uid, tokens, func(l *lease, s *status) {
		if s != &l.status {
			*s = status{}
		}
	})
}

// eachLease calls do for each token of a hold, or of the shared hold from before an upgrade, with the status of that version.
func (c *Clock) eachLease(uid string, tokens []holdfast.Token, do func(*lease, *status)) {
	for _, token := range tokens {
		if _, l := c.find(holdID{token.Key, uid}); l != nil {
			if s := l.statusOf(token.Version); s != nil {
				do(l, s)
			}
		}
	}
}

// EndPending reports whether a command that ends the hold of uid on key may be in flight: Expired or Undelivered has returned the
// hold since it was last renewed.
func (c *Clock) EndPending(key, uid string) bool {
	_, l := c.find(holdID{key, uid})
	return l != nil && l.endPending
}

// NextDeadline returns the time at which to call Expired next, with a monotonic reading, or the zero time if the clock has
// no holds.
func (c *Clock) NextDeadline() time.Time {
	if c.queue.n == 0 {
		return time.Time{}
	}
	return c.start.Add(millis(c.queue.first().nextCheck))
}

// Expired yields up to limit holds that have expired, the earliest deadline first. They stay in the clock until Apply gets the
// event of their end or renewal. Until then, Expired yields each of them again after retryExpiry.
func (c *Clock) Expired(limit int, yield func(key, uid string, version uint64)) {
	now := time.Since(c.start).Milliseconds()
	for range limit {
		if c.queue.n == 0 || c.queue.first().nextCheck > now {
			return
		}
		l := c.queue.first()
		yield(l.key, l.uid, l.version)
		l.endPending = true
		l.nextCheck = now + expiryRetryInterval.Milliseconds()
		heap.Fix(&c.queue, 0)
	}
}

const expiryRetryInterval = time.Second

// roundedUp returns the time from start to t in whole milliseconds, rounded up.
func (c *Clock) roundedUp(t time.Time) int64 {
	return int64((t.Sub(c.start) + time.Millisecond - 1) / time.Millisecond)
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
