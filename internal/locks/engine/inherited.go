package engine

import (
	"cmp"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/lease"
	"holdfast/internal/locks/table"
)

// successors is a [Log] with several processes, of which another one may become the leader.
type replicatedLog interface {
	// Term returns a number for the last time at which this process has begun to lead.
	Term() uint64

	// RevokeAtNextLeader revokes the holds of an undelivered grant if this process has stopped leading since term, or does so
	// now. Then unconfirmed returns those that are to be revoked. term must be read before the grant counts as undelivered.
	RevokeAtNextLeader(term uint64, uid string, unconfirmed func() []holdfast.Token)
}

// endedClockMargin is how much longer than the grace period the last lease clock is kept after this
// process has stopped leading. An undelivered grant is revoked when the grace period of its client
// ends, and only that clock knows whether another response has delivered the grant.
const formerClockMargin = 15 * time.Second

// forgetEndedClock lets the memory of the last clock be freed later. The caller must hold the mutex.
func (e *Engine) dropFormerClockLater() {
	ended := e.formerClock
	time.AfterFunc(e.gracePeriod+formerClockMargin, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.formerClock == ended {
			e.formerClock = nil
		}
	})
}

// formerlyUndelivered returns the holds of an undelivered grant from the time when this process was the leader, except those
// that another answer of that time has delivered. known reports whether the process has answered the grant in that time.
func (e *Engine) formerlyUndelivered(uid string, tokens []holdfast.Token) (undelivered []holdfast.Token, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != nil || e.formerClock == nil || !e.formerClock.HasDelivered(uid, tokens) {
		return nil, false
	}
	undelivered, _ = e.formerClock.Undelivered(uid, tokens)
	return undelivered, true
}

// lastClock returns the lease clock of the last time when this process led, which may still be running.
func (e *Engine) lastClock() *lease.Clock {
	e.mu.Lock()
	defer e.mu.Unlock()
	return cmp.Or(e.clock, e.formerClock)
}

// undeliveredAt counts a grant as undelivered at an earlier clock, and returns the holds that no other answer of that time has delivered.
func (e *Engine) undeliveredAt(clock *lease.Clock, uid string, tokens []holdfast.Token) (undelivered []holdfast.Token) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if clock != nil {
		undelivered, _ = clock.Undelivered(uid, tokens)
	}
	return undelivered
}

// RevokeFormer revokes a grant that this process has answered as the leader, after it has stopped leading. The next leader
// does that. RevokeFormer returns false if this process does not know the grant, and has done nothing.
func (s *Service) RevokeAsFormerLeader(uid string, tokens []holdfast.Token) bool {
	log, ok := s.log.(replicatedLog)
	if !ok {
		return false
	}
	term := log.Term()
	undelivered, known := s.engine.formerlyUndelivered(uid, tokens)
	if len(undelivered) > 0 {
		log.RevokeAtNextLeader(term, uid, func() []holdfast.Token { return undelivered })
	}
	return known
}

// unconfirmed returns the holds in a failed revocation that no answer has delivered since clock counted the grant as undelivered: the
// owner may ask for them again while this process still leads.
func (e *Engine) unconfirmed(undo *table.Command, clock *lease.Clock) []holdfast.Token {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(undo.Tokens), func(token holdfast.Token) bool {
		return clock.HasDelivered(undo.UID, []holdfast.Token{token})
	})
}

// InheritedRevocation returns the command that revokes an undelivered grant of an earlier leader, except for holds that
// this leader has confirmed to their owner. It returns nil if there are no others.
func (e *Engine) InheritedRevocation(uid string, tokens []holdfast.Token) *table.Command {
	e.mu.Lock()
	defer e.mu.Unlock() // from here on: a hold that is confirmed later is newer than AsOf
	unconfirmed := e.notRenewedSince(uid, tokens, time.Time{})
	if len(unconfirmed) == 0 {
		return nil
	}
	return &table.Command{Op: table.Revoke, UID: uid, Tokens: unconfirmed, AsOf: e.table.Applied()}
}
