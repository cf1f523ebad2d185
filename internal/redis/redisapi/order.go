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

// Redis runs commands in the order in which they arrive on all connections. Programs rely on that:
// after a release without a reply, they take the same lock with the same value over another
// connection, and must not lose it when the release runs. This server reads its connections in any
// order, so it protects such programs with three rules:
//
//  1. Commands that name the same key take turns, from their first look at the key until the change
//     is in the table. Commands that only try to take a lock wait for the others, but not for each
//     other.
//  2. A command that takes, renews or confirms a lock yields: it waits until the commands that
//     reached the server before it have taken their turns (see input.go), and then goes last.
//  3. Among commands that yield, those whose client has closed the connection go first. Otherwise
//     the one that sets the latest expiry goes last. So an abandoned command cannot shorten a
//     newer lock.
//
// All commands that these rules reorder are still without a reply, so any order among them is valid.

// turnTimeout is the longest wait of a command for a turn.
const turnTimeout = 3 * time.Second

// effect is what a command may do to locks. Each command names its effect: one that was taken for a reader would neither
// wait for its turn nor be refused in read-only scripts.
type effect int

const (
	reads     effect = iota + 1
	takes            // it takes locks, and changes none that is held
	changes          // it may change a lock that is held, or sends messages
	takesIfNX        // takes with the option NX, changes without it
)

// with returns the effect that a command has with its arguments.
func (e effect) with(args []string) effect {
	if e != takesIfNX {
		return e
	}
	if slices.ContainsFunc(args[2:], func(option string) bool { return strings.EqualFold(option, "NX") }) {
		return takes
	}
	return changes
}

// order keeps the order of the commands of all connections.
type order struct {
	turns    latch.Manager
	yielding latch.Manager // the commands that have yielded, in the order of rule 3

	// begun counts the turns of commands that may change a held lock. Keys share counters by hash.
	begun [1 << 10]atomic.Uint32
}

// place is the place of a command in the order.
type place struct {
	of      *order
	from    *input
	values  []string     // the arguments of a script; see restsOnLock
	names   []latch.Name // nil if the command is not ordered
	changes bool         // it may change a lock that is held
	turn    *latch.Guard // nil if no later command has to wait
	yielded bool         // yield has been called
	rank    *latch.Guard // in order.yielding; nil unless the command has given up its first turn
}

// begin waits for earlier commands that name one of the keys of a step of j. The caller must call end.
func (o *order) begin(ctx context.Context, from *input, j *job, one step) place {
	p := place{of: o, from: from, values: one.values, changes: one.effect == changes}
	if len(one.keys) == 0 || one.effect == reads {
		return p
	}
	if !p.changes {
		from.catchUp(func() {})
		if !o.turns.AnyInUse() && !o.yielding.AnyInUse() {
			return p
		}
	}
	p.names = lists.Map(one.keys, func(key string) latch.Name { return latch.NameOf(key) })
	p.enqueue()
	from.placed(j)
	p.await(ctx)
	if p.changes {
		p.count()
	}
	return p
}

func (o *order) counter(name latch.Name) *atomic.Uint32 {
	return &o.begun[name%latch.Name(len(o.begun))]
}

// count records that the command has begun a turn.
func (p *place) count() {
	for _, name := range p.names {
		p.of.counter(name).Add(1)
	}
}

// activity returns a number that changes when another command for one of the keys begins.
func (p *place) activity() (sum uint32) {
	for _, name := range p.names {
		sum += p.of.counter(name).Load()
	}
	return sum
}

// enqueue takes a turn if the command needs one.
func (p *place) enqueue() {
	if p.changes || p.of.turns.InUse(p.names...) {
		p.turn = p.of.turns.Enqueue(monotonic.Now(), p.names...)
	}
}

// await waits for the turn. After a timeout the command runs anyway, and the service keeps the order
// as far as it can.
func (p *place) await(ctx context.Context) {
	if p.turn == nil {
		return
	}
	_ = p.turn.Acquire(ctx, turnTimeout)
	if !p.changes {
		p.endTurn()
	}
}

// yield applies rules 2 and 3 to a command that is about to set ttl; zero means that it sets none.
// It returns true if other commands may have changed the locks meanwhile. Only its first call waits.
func (p *place) yield(ctx context.Context, ttl time.Duration) bool {
	if p.names == nil || p.yielded {
		return false
	}
	p.yielded = true
	before := p.activity()
	stepBack := func() {
		rank := monotonic.Now().Add(ttl)
		if p.from.arrivals.HungUp() {
			rank = rank.Add(-2 * holdfast.MaxExp)
		}
		p.rank = p.of.yielding.Enqueue(rank, p.names...)
		p.endTurn()
	}
	p.from.catchUp(stepBack)
	if p.rank == nil {
		if !p.turn.HasSuccessor() && !p.of.yielding.InUse(p.names...) {
			return false
		}
		stepBack()
	}

	// When this turn begins, every earlier command has either run or taken its rank.
	p.enqueue()
	p.await(ctx)
	if !p.rank.IsFirst() {
		p.endTurn()
		p.from.arrivals.Suspend()            // a command with a lower rank may be waiting for this connection
		_ = p.rank.Acquire(ctx, turnTimeout) // see await
		p.from.arrivals.Resume()
		p.enqueue()
		p.await(ctx)
	}
	changed := p.activity() != before
	if p.changes {
		p.count() // for the commands that are still yielding
	}
	return changed
}

func (p *place) endTurn() {
	p.turn.Release()
	p.turn = nil
}

func (p *place) end() {
	p.endTurn()
	p.rank.Release()
}

// restsOnLock reports whether the commands take, renew or confirm a lock, and returns the shortest
// TTL that they set. It is zero if they also release a lock, or leave a TTL as it is. A script
// confirms a lock if it only finds one of its arguments as the value.
func (v *view) restsOnLock(arguments []string) (ttl time.Duration, rests bool) {
	changed, confirmed := false, false
	for _, e := range v.entries {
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
	return ttl, v.holds() || confirmed && !changed
}
