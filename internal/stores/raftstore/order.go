package raftstore

import (
	"context"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/table"
)

// Requests from one owner for one key take effect in the order in which they arrived at this node.
// Two mechanisms ensure that:
//
//  - The log orders commands. An extension normally bypasses the log, and so could overtake an
//    earlier command that ends or shortens the same hold. While such a command is in flight, the
//    extension goes through the log too; see pendingReleases.
//  - A request that is forwarded, or that waits for a leader, takes a latch on its holds. It is
//    not sent until earlier requests for those holds have completed; see sequencer.

// pendingReleases counts, for each hold, the commands in flight that may end or shorten it. While a
// hold's count is not zero, its extensions must go through the log, so that they cannot overtake
// those commands.
//
// Holds are hashed to a fixed set of counters. A collision is harmless: it only sends an extension
// through the log unnecessarily.
type pendingReleases [1 << 14]atomic.Int32

func (e *pendingReleases) counter(uid, key string) *atomic.Int32 {
	return &e[latch.NameOf(uid, key)%latch.Name(len(e))]
}

// add adds n to the counter of each hold that cmd may end or shorten. It ignores Revoke commands,
// because the lease clock already tracks which holds are being revoked or expired.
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

// contains reports whether a command in flight may end or shorten uid's hold on key.
func (e *pendingReleases) contains(uid, key string) bool { return e.counter(uid, key).Load() > 0 }

// queuedAfter is how long a waiting lock request keeps its latch. The request may wait for its keys
// for a long time, and must not block the owner's later requests meanwhile. Once queuedAfter has
// passed, the request is assumed to have reached the leader's queue, and the latch is released.
const queuedAfter = 100 * time.Millisecond

// request describes how callLeader orders and retries a request.
type request struct {
	arrived    time.Time
	idempotent bool // safe to retry after an unknown outcome
	wait       time.Duration

	// The holds function returns the holds that the request may change. It is nil if ordering does
	// not matter.
	holds latch.NamesFunc

	// The releases function returns copies of the request's unlocks, which are retried in the
	// background if the request fails. It is set for an unlock, and for a transaction that has
	// independentReleases. It is nil for all other requests.
	releases func() []lateRelease
}

// mustWait reports whether a new request for the given holds must wait for an earlier request. That
// is the case if an earlier request has a latch on any of the holds, even if this node is the
// leader.
func (s *Store) mustWait(holds latch.NamesFunc) bool {
	return s.latches.AnyInUse() && s.latches.InUse(holds()...)
}

// canSkipRouting reports whether a request for the given holds can go straight to the local
// service. It can if the store is a single node and the request need not wait for an earlier
// request for the same holds.
func (s *Store) canSkipRouting(holds latch.NamesFunc) bool {
	return s.peers == nil && !s.mustWait(holds)
}

func (s *Store) Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	if s.peers == nil {
		return nil, nil // on a single node the log alone preserves the order
	}
	names := append(latch.ForKeys(uid, keys)(), latch.ForTokens(uid, tokens)()...)
	turn := s.latches.Enqueue(time.Now(), names...)
	return turn.Attach, turn.Release
}

// sequencer orders one request relative to other requests for the same holds.
type sequencer struct {
	s         *Store
	r         *request
	guard     *latch.Guard // the request's latch; nil until it is taken
	ownsGuard bool         // the sequencer created guard itself, and must release it

	// The queued timer releases the latch once queuedAfter has passed. It is nil until the begin
	// method starts it.
	queued *time.Timer
}

// The needed method reports whether the request must take a latch before it is sent to the leader
// l. The latch makes requests for the same holds run one at a time, in arrival order.
//
// A request that is forwarded to another node always needs the latch. If this node is the leader,
// its log preserves the order, so the latch is needed in only two cases:
//
//   - Earlier requests hold latches and have not reached the log yet.
//   - The request is an unlock, and this node belongs to a cluster. If the node loses leadership,
//     later requests must not reach the next leader before the unlock does.
func (t *sequencer) needed(l leader) bool {
	if t.r.holds == nil {
		return false
	}
	return t.guard != nil || !isLocal(l) || t.r.releases != nil && t.s.peers != nil || t.s.latches.AnyInUse()
}

// begin waits until earlier requests for the same holds have completed.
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

// yield is called before the request is retried. It queues the request's latch by arrival time,
// among the latches of other requests for the same holds. Requests that arrived earlier can then go
// first, and those that arrived later wait for the retry.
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

// end finishes a request whose last attempt returned err. It releases the request's latch and
// returns the error to report to the caller.
//
// An unlock may have failed because the leader was unavailable or ctx was canceled. The unlock
// should take effect anyway, so end starts a goroutine that keeps retrying it. Later requests for
// the same holds wait for that goroutine.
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
	if t.queued != nil {
		t.queued.Stop() // otherwise it would start a goroutine for every forwarded lock request
	}
	if t.ownsGuard {
		t.guard.Release()
	}
	return err
}
