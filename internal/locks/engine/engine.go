// Package engine runs the lock table in one process: it applies commands, measures the time to live of holds,
// wakes waiting requests, and publishes events.
//
// The stores in memory and on disk share it. They differ in the [Log], which carries a command to the table: at
// once, or through a replicated log.
package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/feed"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/lease"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/stats"
)

// Engine has the lock table and everything that depends on it. All methods are safe for concurrent use, and none
// blocks except for the mutex.
//
// Engine.mu is locked before the mutex of the feed, to publish events, and before that of the history.
// Ending must not lock a mutex. For the mutexes of other packages, see internal/README.md.
type Engine struct {
	mu          sync.Mutex
	table       *table.Table
	clock       *lease.Clock // nil unless this process runs the lease clock, as the leader does
	formerClock *lease.Clock // the last clock, for a moment after this process has stopped leading; see formerlyUndelivered

	gracePeriod time.Duration // that of the Service; it determines how long ended is kept

	// inherited has the last version and the last queue position from before the lease clock. The times of these holds and
	// waiters are known from the table only.
	inherited struct{ version, position uint64 }

	queue map[uint64]*queuePosition // the positions at which requests wait at this server

	// reservedGrants has the grants to reserved positions whose clients have not reconnected yet. It is nil
	// unless positions are reserved; see ReservePositions.
	reservedGrants []table.Grant

	wallClock  wallClock
	clockSteps ClockSteps // for commands without a log

	level         atomic.Uint32 // of the table, to be read without the mutex
	outOfVersions atomic.Bool   // see OutOfVersions

	wantedLevel chan table.Level // passes [table.Outcome.WantedLevel] to raiseWantedLevels

	wakeAt time.Time     // when RunClock next ends expired holds; zero for never
	wake   chan struct{} // tells RunClock that wakeAt has become earlier

	recentUnlocks *recentUnlocks // tokens that their owners have unlocked

	// Ending reports whether a command that ends a hold, or makes it expire earlier, may be in flight. It is nil if the log
	// applies each command at once, and must be set before the first request.
	ReleaseInFlight func(uid, key string) bool

	feed    *feed.Feed
	history *history.Memory
	counts  *stats.Counts
	runs    jobs.Counter
}

// queuePosition is a queue position, and the requests that wait at this server for its grant. Usually there is one
// request, but the same owner may send it again before the first answer.
//
// A grant counts as one delivery to each request in the lease clock, so each must either answer its client or call
// undelivered. When no request is waiting any more, a Cancel command removes the position, even if it is reserved for an
// earlier attempt of the same owner.
type queuePosition struct {
	position uint64
	since    time.Time
	requests [requestStates]int // the number of requests in each state
	done     chan struct{}      // closed when the position was granted or cancelled, or the requests must be sent again
	grant    *table.Grant       // set before done is closed; nil without a grant
	expires  time.Time          // with grant: the earliest expiry among its holds
}

// requestState is the state of a request at a queue position. internal/README.md has a drawing of the whole life of a request.
type requestState int

const (
	waiting    requestState = iota // the client waits for the answer
	reserved                       // the position is cancelled after the grace period: the client may reconnect, or a Cancel command has failed
	cancelling                     // a Cancel command is in flight, and the position may be granted before it is applied

	requestStates // the number of states
)

// isDone reports whether the wait at the position has ended.
func (q *queuePosition) isDone() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

// Result is the outcome of a command. Unlike a table.Outcome, it shares no memory with the table.
type Result struct {
	Status   table.Status
	Tokens   []holdfast.Token
	Lost     []holdfast.Token
	Returned []holdfast.Token // table.Unlock: the tokens that their owner had unlocked before
	Freed    []holdfast.Released
	Blockers []holdfast.Blocker // with the remaining time to live of their holds
	Cycle    []holdfast.Link

	OverLimit string // table.Limited: the message that names the limit

	Exp time.Duration // of granted or extended Tokens: the shortest remaining time to live

	queued *queuePosition // table.Queued: where to wait. Refused: the position of an earlier attempt, to be cancelled, or nil
}

// New returns an engine with an empty table whose first version is greater than floor. The lease clock does not
// run yet.
func New(floor uint64) *Engine {
	e := &Engine{
		table: table.New(floor),
		queue: make(map[uint64]*queuePosition),
		wake:  make(chan struct{}, 1),
		feed:  feed.New(),

		wantedLevel: make(chan table.Level, 1),

		recentUnlocks: new(recentUnlocks),
		history:       history.New(0),
		counts:        stats.NewCounts(),
	}
	e.clockSteps.Start()
	return e
}

// ApplyReplicated applies a command that another process has proposed, or this one before a restart. No request waits
// here for its result. If the command grants requests that wait here, they must be sent again, because only the process
// that proposed the command knows when the holds expire.
func (e *Engine) ApplyReplicated(cmd *table.Command) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.apply(cmd, e.wallClock.now(), false)
}

// Apply applies a command as the leader. The result of a Lock or Extend must reach the client, or be passed
// to [Service.Abandon], which revokes an undelivered grant and frees an unattended queue position.
func (e *Engine) Apply(cmd *table.Command) Result {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := e.wallClock.now()
	out, q := e.apply(cmd, now, true)
	r := e.result(cmd, now, out)
	r.queued = q
	return r
}

// apply also returns where the request of a Lock command waits, if it was proposed here and is queued.
func (e *Engine) apply(cmd *table.Command, now time.Time, proposedHere bool) (out *table.Outcome, q *queuePosition) {
	if cmd.Time == 0 {
		cmd.Time, cmd.ClockSteps = now.UnixMilli(), e.clockSteps.Total(now)
	}
	before := e.table.Version()
	if cmd.Op == table.Shorten && e.clock != nil {
		e.clock.Shorten(cmd.UID, cmd.Tokens, cmd.Exp) // before the table changes: the clock reads holds without a lease from it
	}
	out = e.table.Apply(cmd)
	if e.table.Version() >= LastVersion {
		e.outOfVersions.Store(true)
	}
	if e.clock != nil {
		e.clock.Apply(now, out.Events)
		if cmd.Op == table.Transact && (out.Status == table.Done || out.Status == table.Granted) {
			e.recordChanges(cmd)
		}
		if cmd.Op == table.Unlock && len(out.Tokens) < len(cmd.Tokens) {
			e.clock.Unlocked(cmd.UID, cmd.Tokens)
		}
		if out.WantedLevel != 0 {
			e.wantLevel(out.WantedLevel)
		}
		e.wakeEarlier()
		e.count(cmd.Op, out, e.table.Version()-before)
		e.countPrefixes(cmd.Time, out)
	}
	switch cmd.Op {
	case table.Unlock:
		e.recentUnlocks.add(cmd.UID, out.Tokens)
	case table.RaiseLevel:
		e.level.Store(uint32(e.table.Level()))
	}
	e.feed.PublishAt(time.UnixMilli(cmd.Time), out.Events)
	e.countRuns(cmd.Time, out)
	e.history.Add(e.table.Applied(), cmd.Time, out)
	if proposedHere && out.Position != 0 {
		q = e.addWaiter(out.Position) // before the grants: the command that queues a request can let others in, and then this one
	}
	for i := range out.Grants {
		grant := &out.Grants[i]
		if _, here := e.queue[grant.Position]; here && !proposedHere {
			e.wakeWaiters(grant.Position, nil)
		} else {
			e.wakeWaiters(grant.Position, grant)
		}
	}
	if cmd.Op == table.Cancel && !e.table.IsQueued(cmd.Position) {
		e.wakeWaiters(cmd.Position, nil)
	}
	return out, q
}

// attend adds a waiting request to a position.
func (e *Engine) addWaiter(position uint64) *queuePosition {
	q, ok := e.queue[position]
	if !ok {
		q = &queuePosition{position: position, since: time.Now(), done: make(chan struct{})}
		e.queue[position] = q
	}
	q.requests[waiting]++
	return q
}

// finish wakes the requests that wait at a position, with a grant or, if grant is nil, without.
func (e *Engine) wakeWaiters(position uint64, grant *table.Grant) {
	q, ok := e.queue[position]
	switch {
	case ok && grant != nil:
		copied := *grant
		q.grant = &copied
		for range q.requests[waiting] + q.requests[cancelling] {
			q.expires = e.deliver(grant.UID, grant.Tokens)
		}
		for range q.requests[reserved] {
			q.expires = e.reserveGrant(grant)
		}
	case grant != nil && e.reservedGrants != nil:
		e.reservedGrants = append(e.reservedGrants, *grant)
		e.reserveGrant(grant)
	}
	if ok {
		e.countWait(q)
		delete(e.queue, position)
		close(q.done)
	}
}

// Redirect ends the wait of all requests and watchers, which must then be sent again, perhaps to another server. The
// requests keep their queue positions.
func (e *Engine) Redirect() {
	e.feed.Reset()
	e.mu.Lock()
	defer e.mu.Unlock()
	for position := range e.queue {
		e.wakeWaiters(position, nil)
	}
}

func (e *Engine) result(cmd *table.Command, now time.Time, out *table.Outcome) Result {
	tokens := cmd.Tokens // memory of the caller; an unlock or an extension usually returns the same tokens
	if !slices.Equal(tokens, out.Tokens) {
		tokens = slices.Clone(out.Tokens)
	}
	r := Result{
		Status:   out.Status,
		Tokens:   tokens,
		Lost:     slices.Clone(out.Lost),
		Freed:    slices.Clone(out.Freed),
		Blockers: e.blockers(out.Blockers),
		Cycle:    out.Cycle,

		OverLimit: out.OverLimit,
	}
	if cmd.Op == table.Unlock {
		r.Returned = e.recentUnlocks.among(cmd.UID, cmd.Tokens, out.Tokens)
	}
	if out.Status == table.Granted || cmd.Op == table.Extend {
		r.Exp = untilExpiry(now, e.deliver(cmd.UID, out.Tokens))
	}
	return r
}

// blockers copies blockers and adds the remaining time to live of each hold.
func (e *Engine) blockers(blockers []holdfast.Blocker) []holdfast.Blocker {
	blockers = slices.Clone(blockers)
	for i := range blockers {
		if b := &blockers[i]; !b.Waiting {
			b.Exp, _ = e.remaining(b.Key, b.UID)
		}
	}
	return blockers
}

func (e *Engine) remaining(key, uid string) (left, held time.Duration) {
	if e.clock == nil {
		return 0, 0
	}
	return e.clock.Remaining(key, uid)
}

// reserve changes the state of a waiting request to reserved: its client may reconnect within the grace period.
func (e *Engine) reserve(q *queuePosition) {
	e.mu.Lock()
	defer e.mu.Unlock()
	q.requests[waiting]--
	q.requests[reserved]++
}

// endReservation ends the grace period of a reserved request. If no other request uses the position, it returns true, and
// the request is waiting again: the caller must cancel the position, or revoke its grant.
func (e *Engine) endReservation(q *queuePosition) (last bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	q.requests[reserved]--
	if e.queue[q.position] == q && q.requests[waiting]+q.requests[reserved] > 0 {
		return false
	}
	q.requests[waiting]++
	return true
}

// startCancel removes a waiting request. If no other one is waiting at the position, it returns the Cancel command to
// propose, even if the position is reserved for an earlier attempt of the same owner; the caller must then call
// finishCancel. Otherwise the error is that for the request, or errAskAgain if the wait at the position had ended before.
func (e *Engine) startCancel(q *queuePosition) (*table.Command, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	q.requests[waiting]--
	if e.queue[q.position] != q {
		return nil, errResubmit
	}
	if q.requests[waiting] > 0 {
		return nil, holdfast.Locked(e.blockers(e.table.Blockers(q.position)))
	}
	q.requests[cancelling]++
	return &table.Command{Op: table.Cancel, Position: q.position, AsOf: e.table.Applied()}, nil
}

// finishCancel must be called after the command of startCancel. It reports whether the position is still queued here, since its owner
// has asked again in the meantime, or because the command has failed. After a failure, the request is then reserved, to be cancelled
// again later.
func (e *Engine) finishCancel(q *queuePosition, failed bool) (queued bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	q.requests[cancelling]--
	queued = e.queue[q.position] == q
	if queued && failed {
		q.requests[reserved]++
	}
	return queued
}

// deliver records that an answer with these tokens is about to be sent. It returns the earliest expiry among the holds, or
// the zero time if the lease clock does not run here. If the answer cannot be sent, the caller must call undelivered.
func (e *Engine) deliver(uid string, tokens []holdfast.Token) (until time.Time) {
	if e.clock == nil {
		return time.Time{}
	}
	return e.clock.Deliver(uid, tokens)
}

// reserveGrant is deliver for a client that may reconnect within the grace period.
func (e *Engine) reserveGrant(grant *table.Grant) (until time.Time) {
	if e.clock == nil {
		return time.Time{}
	}
	return e.clock.Reserve(grant.UID, grant.Tokens)
}

// untilExpiry returns the time from now until a hold expires, in whole milliseconds, or 0 if until has passed or is zero.
func untilExpiry(now, until time.Time) time.Duration {
	return max(0, until.Sub(now).Truncate(time.Millisecond))
}

// currentClock returns the clock that counts the answers; nil while another process leads.
func (e *Engine) currentClock() *lease.Clock {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.clock
}

// undelivered returns the command that revokes the holds of an undelivered grant (rule 9), except those that another answer delivers. If
// there are no others, undo is nil. It also returns the clock that has counted the grant as undelivered, and what the grant leaves
// behind if the command succeeds.
func (e *Engine) undelivered(uid string, tokens []holdfast.Token) (undo *table.Command, by *lease.Clock, result storeapi.RevokeResult) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock == nil {
		return nil, nil, storeapi.RevokeUnknown
	}
	revoked, result := e.clock.Undelivered(uid, tokens)
	if len(revoked) > 0 {
		undo = &table.Command{Op: table.Revoke, UID: uid, Tokens: revoked, AsOf: e.table.Applied()}
	}
	return undo, e.clock, result
}

// BeginReplay must be called before the commands of a log are applied again, and EndReplay after them. StartClock ends a
// replay, too.
func (e *Engine) BeginReplay() { e.table.BeginReplay() }

func (e *Engine) EndReplay() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.table.EndReplay()
}

// ReplaceTable replaces the table with one from a snapshot. Waiting requests must be sent again.
func (e *Engine) ReplaceTable(t *table.Table) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.table = t
	e.level.Store(uint32(t.Level()))
	e.outOfVersions.Store(t.Version() >= LastVersion)
	e.history.ContinueAfter(t.Applied(), t.Time())
	e.runs.Reload()
	for position := range e.queue {
		e.wakeWaiters(position, nil)
	}
	if e.clock != nil {
		inherit := e.startClock()
		go inherit()
	}
}

// Snapshot takes a snapshot of the table. It can be written while the table changes.
func (e *Engine) Snapshot() *table.Snapshot {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.Snapshot()
}

func (e *Engine) Level() table.Level { return table.Level(e.level.Load()) }

// LastVersion is the last one at which lock requests are accepted. It leaves enough numbers below [holdfast.VersionEnd] for
// requests in flight, or that wait in the queue.
const LastVersion = holdfast.VersionEnd - 1<<32

// OutOfVersions reports whether the table may grant no more lock requests than it has accepted: JSON numbers end at
// [holdfast.VersionEnd]. Only a wall clock that was wrong by two centuries, or thousands of restores, lead there.
func (e *Engine) OutOfVersions() bool { return e.outOfVersions.Load() }

// Version is the last version granted.
func (e *Engine) Version() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.Version()
}
