package raftstore

import (
	"context"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/table"
)

// Requests of one owner for one key take effect in the order of their arrival at this node:
//
//   - Commands in the log have that order anyway. Extensions usually need no entry, but are written to the log while a command
//     that ends or shortens the same hold is in flight; see endings.
//   - A request that is sent to another node, or that waits for a leader, takes a turn: it begins when earlier requests
//     for the same hold have been answered.

// endings counts the commands in flight that may end or shorten holds. The counters are chosen by hash: if two holds share a
// counter, an extension may be written to the log needlessly.
type pendingReleases [1 << 14]atomic.Int32

func (e *pendingReleases) counter(uid, key string) *atomic.Int32 {
	return &e[latch.NameOf(uid, key)%latch.Name(len(e))]
}

// add counts a command if it may end holds. The lease clock already knows of commands that revoke or expire holds.
func (e *pendingReleases) add(cmd *table.Command, n int32) {
	if cmd.Op == table.Extend || cmd.Op == table.Revoke {
		return
	}
	for i := range cmd.Tokens {
		e.counter(cmd.UID, cmd.Tokens[i].Key).Add(n)
	}
	for i := range cmd.Changes {
		e.counter(cmd.Changes[i].UID, cmd.Changes[i].Token.Key).Add(n)
	}
}

// any reports whether a command in flight may end or shorten a hold.
func (e *pendingReleases) contains(uid, key string) bool { return e.counter(uid, key).Load() > 0 }

// queuedAfter is the time after which a request that can wait counts as queued at the leader. Later requests of its owner for the
// same keys then proceed.
const queuedAfter = 100 * time.Millisecond

type request struct {
	arrived    time.Time
	idempotent bool // repeating it is harmless, even if it has had an effect
	wait       time.Duration

	// holds returns the names of the holds that the request may change, if its order matters. Nil means none.
	holds latch.NamesFunc

	// releases returns copies of the unlocks in the request, which continue in the background if the request fails. It is nil
	// unless the request only releases holds.
	releases func() []lateRelease
}

// mustWait reports whether a request has to wait for an earlier one, even if this node could write it to its log.
func (s *Store) mustWait(holds latch.NamesFunc) bool {
	return s.latches.AnyInUse() && s.latches.InUse(holds()...)
}

// isAlone reports whether this is a single node without an earlier request for the same holds.
func (s *Store) canSkipRouting(holds latch.NamesFunc) bool {
	return s.peers == nil && !s.mustWait(holds)
}

func (s *Store) Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	if s.peers == nil {
		return nil, nil // the log keeps the order
	}
	names := append(latch.ForKeys(uid, keys)(), latch.ForTokens(uid, tokens)()...)
	turn := s.latches.Enqueue(time.Now(), names...)
	return turn.Attach, turn.Release
}

// turn is the position of a request among those about the same holds.
type sequencer struct {
	s         *Store
	r         *request
	guard     *latch.Guard // nil if there is none yet
	ownsGuard bool         // the turn was taken in this call, not before it

	queued *time.Timer // ends the turn when the request counts as queued; nil before
}

// needed reports whether the request has to wait for its turn before it asks the leader. If this node leads, its log keeps the
// order, unless earlier requests are not in the log yet. A release always needs a turn: if this node stops leading, later
// requests must not reach the next leader first.
func (t *sequencer) needed(l leader) bool {
	if t.r.holds == nil {
		return false
	}
	return t.guard != nil || !isLocal(l) || t.r.releases != nil && t.s.peers != nil || t.s.latches.AnyInUse()
}

// begin returns when earlier requests about the same holds have been answered.
func (t *sequencer) begin(ctx context.Context) error {
	if t.guard == nil {
		t.take()
	}
	err := t.guard.Acquire(ctx, t.s.options.Timeout)
	if err == nil && t.r.wait > 0 {
		t.queued = time.AfterFunc(queuedAfter, t.guard.Release)
	}
	return err
}

func (t *sequencer) take() {
	t.guard, t.ownsGuard = t.s.latches.Enqueue(t.r.arrived, t.r.holds()...), true
}

// retreat lets earlier requests pass before this one is repeated.
func (t *sequencer) yield() {
	if t.queued != nil {
		t.queued.Stop()
	}
	switch {
	case t.r.holds == nil:
	case t.guard == nil:
		t.take()
	default:
		t.guard.Requeue()
	}
}

// end lets later requests begin, and returns the error for the caller. A failed release first continues in the background.
func (t *sequencer) end(ctx context.Context, err error) error {
	unavailable := holdfast.ErrorCode(err) == holdfast.CodeUnavailable
	failed := unavailable || err != nil && ctx.Err() != nil
	if failed && t.r.releases != nil && !t.s.route.isClosed() && t.s.ctx.Err() == nil {
		later := t.s.latches.Enqueue(t.r.arrived, t.r.holds()...)
		unlocks := t.r.releases()
		t.s.running.Go(func() {
			defer later.Release()
			for _, unlock := range unlocks {
				t.s.releaseLater(unlock, t.r.arrived, later)
			}
		})
		if unavailable {
			err = errMayBeHeld(err)
		}
	}
	if t.ownsGuard {
		t.guard.Release()
	}
	return err
}
