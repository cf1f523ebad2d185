package engine

import (
	"cmp"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/lease"
	"holdfast/internal/locks/table"
)

// replicatedLog is implemented by a [Log] that spans several processes, so that leadership can move
// to another one.
type replicatedLog interface {
	// Term returns a number that identifies this process's most recent period of leadership.
	Term() uint64

	// RevokeAtNextLeader asks the next leader to revoke a grant that did not reach its client. It
	// does nothing unless this process has lost, or is losing, the leadership that term identifies.
	// The unconfirmed function must return the holds that still need to be revoked.
	//
	// The caller must get term from Term before it records the grant as undelivered.
	RevokeAtNextLeader(term uint64, uid string, unconfirmed func() []holdfast.Token)
}

// formerClockMargin is the extra time, on top of the grace period, for which a former leader keeps
// its lease clock. When the grace period of a disconnected client ends, the server must decide
// whether to revoke the client's grant. Only the old clock knows whether another response has
// delivered that grant.
const formerClockMargin = 15 * time.Second

// dropFormerClockLater schedules formerClock to be freed. The caller must hold mu.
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

// undeliveredInFormerTerm records a failed delivery after this process has lost leadership. It
// returns the holds that no other response from that term delivered.
//
// It records nothing and returns false if this process is the leader, or if e.formerClock has no
// record of a response with the grant.
func (e *Engine) undeliveredInFormerTerm(uid string, tokens []holdfast.Token) (undelivered []holdfast.Token, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != nil || e.formerClock == nil || !e.formerClock.HasDelivered(uid, tokens) {
		return nil, false
	}
	undelivered, _ = e.formerClock.Undelivered(uid, tokens)
	return undelivered, true
}

// lastClock returns the lease clock of this process's most recent term, whether or not it is still
// running.
func (e *Engine) lastClock() *lease.Clock {
	e.mu.Lock()
	defer e.mu.Unlock()
	return cmp.Or(e.clock, e.formerClock)
}

// undeliveredAt records that a grant did not reach its client. The record is made in clock, the
// lease clock from an earlier leadership term of this process. undeliveredAt returns the holds that
// must be revoked, because no other response in that term delivered them.
func (e *Engine) undeliveredAt(clock *lease.Clock, uid string, tokens []holdfast.Token) (undelivered []holdfast.Token) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if clock != nil {
		undelivered, _ = clock.Undelivered(uid, tokens)
	}
	return undelivered
}

// RevokeAsFormerLeader asks the next leader to revoke a grant that this process made before it lost
// leadership. It does nothing and returns false if this process does not know the grant.
func (s *Service) RevokeAsFormerLeader(uid string, tokens []holdfast.Token) bool {
	log, ok := s.log.(replicatedLog)
	if !ok {
		return false
	}
	term := log.Term()
	undelivered, known := s.engine.undeliveredInFormerTerm(uid, tokens)
	if len(undelivered) > 0 {
		log.RevokeAtNextLeader(term, uid, func() []holdfast.Token { return undelivered })
	}
	return known
}

// unconfirmed returns the holds that still need to be revoked after the Revoke command undo has
// failed. It leaves out the holds that the owner has received in the meantime, by retrying its
// request while this process was still the leader. clock is the lease clock that recorded the
// failed delivery.
func (e *Engine) unconfirmed(undo *table.Command, clock *lease.Clock) []holdfast.Token {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(undo.Tokens), func(token holdfast.Token) bool {
		return clock.HasDelivered(undo.UID, []holdfast.Token{token})
	})
}

// InheritedRevocation returns the command that revokes a grant that an earlier leader could not
// deliver. The command leaves out the holds that this leader has since confirmed to their owner. If
// no holds remain, the result is nil.
func (e *Engine) InheritedRevocation(uid string, tokens []holdfast.Token) *table.Command {
	e.mu.Lock()
	// Keep the mutex until the command's AsOf field is set. If the owner renews a hold after the
	// check below, the renewal is then later than AsOf, and the command does not revoke that hold.
	defer e.mu.Unlock()
	unconfirmed := e.notRenewedSince(uid, tokens, time.Time{})
	if len(unconfirmed) == 0 {
		return nil
	}
	return &table.Command{Op: table.Revoke, UID: uid, Tokens: unconfirmed, AsOf: e.table.Applied()}
}
