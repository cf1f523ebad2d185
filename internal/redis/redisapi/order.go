package redisapi

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/monotonic"
)

// Redis runs commands in the order in which they arrive, across all connections. Programs rely on
// that. For example, a program sends a release without waiting for the reply, and then acquires the
// same lock with the same value over another connection. If the release ran second, it would end
// the new lock. This server reads its connections concurrently, so it protects such programs with
// three rules:
//
//  1. A command that can change a held lock holds a latch on its keys, from its first read until
//     its change has been applied. Commands that only try to acquire a lock wait for the latch,
//     but not for each other.
//  2. A command that acquires, renews or confirms a lock yields: it waits until the commands that
//     reached the server before it have queued for the latch (see input.go), and then goes last.
//  3. Among commands that yield, those whose client has closed the connection go first. Otherwise
//     the one that sets the latest expiry goes last. An abandoned command therefore cannot
//     shorten a newer lock.
//
// None of the commands that these rules reorder has been replied to, so any order among them is
// valid.

// latchTimeout limits how long a command waits for a latch.
const latchTimeout = 3 * time.Second

// effect classifies what a command can do to locks. The zero value is invalid, so that each command
// has to declare its effect: a command mistaken for a read would skip the latch and be allowed in
// read-only scripts.
type effect int

const (
	reads        effect = iota + 1
	acquires            // acquires locks, but changes none that is held
	changes             // can change a held lock, or publishes messages
	acquiresIfNX        // acquires if the NX option is given, and changes otherwise
)

// with resolves acquiresIfNX according to args, and returns other effects unchanged.
func (e effect) with(args []string) effect {
	if e != acquiresIfNX {
		return e
	}
	if slices.ContainsFunc(args[2:], func(option string) bool { return strings.EqualFold(option, "NX") }) {
		return acquires
	}
	return changes
}

// order enforces the rules above for all connections of a server.
type order struct {
	latches  latch.Manager
	yielding latch.Manager // the commands that have yielded, sorted by rule 3

	// begun counts, per key, how often a command that can change a held lock has acquired the
	// latch. A command that yields compares the counts to learn whether its reads may be stale.
	// Keys are mapped to counters by hash.
	begun [1 << 10]atomic.Uint32
}

// ticket is one command's position in the order.
type ticket struct {
	order   *order
	from    *input
	values  []string     // the arguments of a script; see reliesOnLock
	names   []latch.Name // nil if the command is not ordered
	changes bool         // whether the command can change a held lock
	guard   *latch.Guard // nil if no later command has to wait
	yielded bool         // whether yield has been called
	rank    *latch.Guard // position in order.yielding; nil unless yield had to wait
}

// begin waits for earlier commands that name any of the keys of st, which is the step that j runs.
// The caller must call end on the returned ticket.
func (o *order) begin(ctx context.Context, from *input, j *job, st step) ticket {
	t := ticket{order: o, from: from, values: st.values, changes: st.effect == changes}
	if len(st.keys) == 0 || st.effect == reads {
		return t
	}
	if !t.changes {
		from.catchUp(func() {})
		if !o.latches.AnyInUse() && !o.yielding.AnyInUse() {
			return t
		}
	}
	t.names = lists.Map(st.keys, func(key string) latch.Name { return latch.NameOf(key) })
	t.enqueue()
	from.markQueued(j)
	t.await(ctx)
	if t.changes {
		t.count()
	}
	return t
}

func (o *order) counter(name latch.Name) *atomic.Uint32 {
	return &o.begun[name%latch.Name(len(o.begun))]
}

// count records that the command has acquired its latches.
func (t *ticket) count() {
	for _, name := range t.names {
		t.order.counter(name).Add(1)
	}
}

// activity returns a number that changes whenever count is called for one of the command's keys.
func (t *ticket) activity() (sum uint32) {
	for _, name := range t.names {
		sum += t.order.counter(name).Load()
	}
	return sum
}

// enqueue queues the command for its latches, if it needs them.
func (t *ticket) enqueue() {
	if t.changes || t.order.latches.InUse(t.names...) {
		t.guard = t.order.latches.Enqueue(monotonic.Now(), t.names...)
	}
}

// await waits for the latches. After a timeout, the command runs anyway, and the service preserves
// the order as far as it can.
func (t *ticket) await(ctx context.Context) {
	if t.guard == nil {
		return
	}
	_ = t.guard.Acquire(ctx, latchTimeout)
	if !t.changes {
		t.releaseLatch()
	}
}

// yield applies rules 2 and 3 to a command that is about to set ttl, which is zero if it sets none.
// It reports whether other commands may have changed the locks in the meantime. Only the first call
// waits.
func (t *ticket) yield(ctx context.Context, ttl time.Duration) bool {
	if t.names == nil || t.yielded {
		return false
	}
	t.yielded = true
	before := t.activity()
	stepBack := func() {
		rank := monotonic.Now().Add(ttl)
		if t.from.arrivals.HungUp() {
			rank = rank.Add(-2 * holdfast.MaxExp)
		}
		t.rank = t.order.yielding.Enqueue(rank, t.names...)
		t.releaseLatch()
	}
	t.from.catchUp(stepBack)
	if t.rank == nil {
		if !t.guard.HasSuccessor() && !t.order.yielding.InUse(t.names...) {
			return false
		}
		stepBack()
	}

	// Queue for the latch again. By the time it is acquired, every earlier command has either run
	// or is itself queued in order.yielding.
	t.enqueue()
	t.await(ctx)
	if !t.rank.IsFirst() {
		t.releaseLatch()
		t.from.arrivals.Suspend()             // a command with a lower rank may be waiting for this connection
		_ = t.rank.Acquire(ctx, latchTimeout) // proceed after a timeout, as in await
		t.from.arrivals.Resume()
		t.enqueue()
		t.await(ctx)
	}
	changed := t.activity() != before
	if t.changes {
		t.count() // notify the commands that are still yielding
	}
	return changed
}

func (t *ticket) releaseLatch() {
	t.guard.Release()
	t.guard = nil
}

func (t *ticket) end() {
	t.releaseLatch()
	t.rank.Release()
}

// reliesOnLock reports whether tx acquires, renews or confirms a lock. A script confirms a lock if
// it changes nothing and finds that the lock's value is one of its arguments.
//
// ttl is the shortest TTL that tx sets. It is zero if tx also releases a lock, or changes one
// without setting a TTL.
func (tx *txn) reliesOnLock(arguments []string) (ttl time.Duration, relies bool) {
	changed, confirmed := false, false
	for _, e := range tx.entries {
		change := e.change()
		if change == unchanged {
			confirmed = confirmed || e.held && slices.Contains(arguments, e.value)
			continue
		}
		if !changed || e.exp < ttl {
			ttl = e.exp
		}
		changed = true
	}
	return ttl, tx.acquiresOrRenews() || confirmed && !changed
}
