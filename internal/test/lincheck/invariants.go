package lincheck

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"holdfast"
)

// checkInvariants runs the checks that do not need a linearization, and returns the problems found.
func checkInvariants(history []Op) []string {
	d := newInvariantChecker(history)
	for i := range d.ops {
		d.wellFormed(&d.ops[i])
		d.unique(&d.ops[i])
	}
	d.versionsGrow()
	d.noOverlap()
	d.limits()
	d.weightsDoNotChange()
	d.holdersAreNotRejected()
	d.holdsAreNotLost()
	d.noOrphanedHolds()
	d.unknownIsNotRejection()
	d.waitersHaveRequests()
	d.grantedInOrder()
	d.register()
	d.jobs()
	return d.problems
}

// CheckVersions checks only that versions are unique and increase across all keys. This must be
// true even if the service has lost acknowledged changes, although released holds may then
// reappear.
func CheckVersions(history []Op) *Verdict {
	d := newInvariantChecker(history)
	d.endsAreLost = true
	for i := range d.ops {
		d.unique(&d.ops[i])
	}
	d.versionsGrow()
	return &Verdict{Problems: d.problems, history: history}
}

func newInvariantChecker(history []Op) *invariantChecker {
	d := &invariantChecker{
		ops:   slices.Clone(history),
		asked: map[ownerKey][]*Op{}, waits: map[ownerKey][]*Op{}, byOwner: map[ownerKey][]*Op{}, byToken: map[holdID]*holdOps{},
		byHolder: map[ownerKey][]*confirmed{}, byKey: map[string][]*confirmed{},
		owners: map[uint64]string{},
	}
	slices.SortStableFunc(d.ops, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	for i := range d.ops {
		d.index(&d.ops[i])
	}
	d.findConfirmed()
	d.uniform = d.uniformSemaphores()
	return d
}

type invariantChecker struct {
	ops      []Op               // sorted by start time
	asked    map[ownerKey][]*Op // all lock calls
	waits    map[ownerKey][]*Op // lock calls, indexed by Op.UID and by each owner in Op.Within
	byOwner  map[ownerKey][]*Op // lock calls that may have had an effect
	byToken  map[holdID]*holdOps
	byHolder map[ownerKey][]*confirmed
	byKey    map[string][]*confirmed // sorted by start time
	owners   map[uint64]string       // owner of each version
	uniform  map[string]bool         // see uniformSemaphores
	problems []string

	endsAreLost bool // a released hold may reappear
}

// ownerKey is a pair of an owner and a key.
type ownerKey struct{ uid, key string }

func (d *invariantChecker) problem(format string, args ...any) {
	d.problems = append(d.problems, fmt.Sprintf(format, args...))
}

// wellFormed checks that the response to op is consistent with its request.
func (d *invariantChecker) wellFormed(op *Op) {
	if op.Kind == Unlock && op.Error != "" && op.Outcome == Done {
		d.problem("%s: %s", op.Error, op)
	}
	if op.Kind == Extend && op.Outcome == Done && !op.All && !sameTokens(op.Tokens, slices.Concat(op.Held, op.Lost)) {
		d.problem("the answer does not match the tokens of the request: %s", op)
	}
	if op.Kind != Lock || op.Redis {
		return
	}
	switch op.Outcome {
	case Done:
		if len(op.Held) != len(op.Asks) {
			d.problem("%d tokens for %d keys: %s", len(op.Held), len(op.Asks), op)
			return
		}
		for i, token := range op.Held {
			if token.Key != op.Asks[i].Key {
				d.problem("the tokens are not in the order of the request: %s", op)
			}
			if token.Version == 0 || token.Version >= holdfast.VersionEnd {
				d.problem("an invalid version: %s", op)
			}
		}
	case Locked:
		if len(op.Blockers) == 0 && op.Wait == 0 {
			d.problem("refused without a blocker: %s", op)
		}
		for _, b := range op.Blockers {
			i := slices.IndexFunc(op.Asks, func(a holdfast.Ask) bool { return a.Key == b.Key })
			switch {
			case i < 0:
				d.problem("a blocker on a key that was not requested: %s", op)
			case b.UID == op.UID:
				d.problem("an owner blocks itself: %s", op)
			case !b.Waiting && b.Mode == holdfast.Shared && op.Asks[i].Mode == holdfast.Shared && !op.full(op.Asks[i]):
				d.problem("a shared hold blocks a shared request: %s", op)
			}
		}
	case Deadlock:
		if len(op.Cycle) < 2 || !op.isOf(op.Cycle[0].UID) || !op.asks(op.Cycle[0].Key) {
			d.problem("a cycle that does not begin with the request: %s", op)
		}
	}
}

// isOf reports whether the owner uid counts as waiting while the lock call op waits. That is the
// case if uid made the call, or if the call is nested inside a hold of uid.
func (op *Op) isOf(uid string) bool { return op.UID == uid || slices.Contains(op.Within, uid) }

func (op *Op) asks(key string) bool {
	return slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return ask.Key == key })
}

// sameTokens reports whether a and b contain the same tokens, in any order.
func sameTokens(a, b []holdfast.Token) bool {
	sorted := func(tokens []holdfast.Token) []holdfast.Token {
		return slices.SortedFunc(slices.Values(tokens), func(a, b holdfast.Token) int {
			return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
		})
	}
	return slices.Equal(sorted(a), sorted(b))
}

// unique checks that each version is granted to one owner only.
func (d *invariantChecker) unique(op *Op) {
	if op.Outcome != Done || op.Kind != Lock && op.Kind != Extend || op.Redis {
		return
	}
	for _, token := range op.Held {
		if owner, ok := d.owners[token.Version]; ok && owner != op.UID {
			d.problem("version %d was granted to %s and to %s: %s", token.Version, owner, op.UID, op)
		}
		d.owners[token.Version] = op.UID
	}
}

// seen records the highest version that any grant had returned by a given time.
type seen struct {
	at      int64
	version uint64
}

// newest returns one entry for each granted token, ordered by the time of the response. Each entry
// contains the highest version that had been granted up to that time.
func newest(ops []Op) []seen {
	var all []seen
	for i := range ops {
		if op := &ops[i]; op.Kind == Lock && op.Outcome == Done {
			for _, token := range op.Held {
				all = append(all, seen{op.Return, token.Version})
			}
		}
	}
	slices.SortFunc(all, func(a, b seen) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(all); i++ {
		all[i].version = max(all[i].version, all[i-1].version)
	}
	return all
}

// versionsGrow checks that versions increase over time, across all keys (rule 5). A request that
// starts after a grant has returned must get a higher version than that grant.
func (d *invariantChecker) versionsGrow() {
	newest := newest(d.ops)
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Lock || op.Outcome != Done || op.Redis {
			continue
		}
		for _, token := range op.Held {
			n := sort.Search(len(newest), func(i int) bool { return newest[i].version > token.Version })
			if n == len(newest) || newest[n].at >= op.Call {
				continue
			}
			// op received a lower version than one that was granted before op started. That is
			// valid only if op returned an existing hold. So look for an earlier request of the
			// same owner that may have created the hold.
			//
			// Even a rejected request may have created it, if the request was retried. The first
			// attempt was granted, but the client never learned of the grant. Another key of that
			// grant then expired, and the retry was rejected because of that key.
			if !slices.ContainsFunc(d.byOwner[ownerKey{op.UID, token.Key}], func(o *Op) bool {
				return o.Call <= newest[n].at && (d.endsAreLost || o.mayHaveCreatedHold(op) || o.Retried && o.Outcome == Locked || o.Outcome == Done && slices.Contains(o.Held, token))
			}) {
				d.problem("%d had been granted before this request: %s", newest[n].version, op)
			}
		}
	}
}

// mayHaveCreatedHold reports whether the lock call op may have created the hold that laterOp
// observed. It considers only calls whose outcome is uncertain.
func (op *Op) mayHaveCreatedHold(laterOp *Op) bool {
	return op.Outcome == Open || op.Retried && (op.MayRemainQueued || op.Outcome != Done && op.Return >= laterOp.Call)
}

// noOverlap checks rule 2: two conflicting holds never exist at the same time.
func (d *invariantChecker) noOverlap() {
	for _, holds := range d.byKey {
		for a, b := range overlaps(holds) {
			d.problem("key %s: %s holds version %d for certain from %.3f to %.3f ms, and %s version %d from %.3f to %.3f ms", a.Key,
				a.UID, a.Version, float64(a.From)/1e6, float64(a.To)/1e6, b.UID, b.Version, float64(b.From)/1e6, float64(b.To)/1e6)
		}
	}
}

// register checks the guarantees of package fence: the register never accepts a lower version after
// a higher one, and never rejects a write by the current holder.
func (d *invariantChecker) register() {
	last := map[string]*Op{}
	var writes []*Op
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Write {
			continue
		}
		if op.Outcome == Done {
			writes = append(writes, op)
		}
		for _, token := range op.Tokens {
			if op.Outcome == Stale && len(op.Tokens) == 1 && d.holdsThroughout(op.UID, token, op) {
				d.problem("the register has seen a newer version than that of the holder: %s", op)
			}
		}
	}
	slices.SortFunc(writes, func(a, b *Op) int { return cmp.Compare(a.Sequence, b.Sequence) })
	for _, op := range writes {
		for _, token := range op.Tokens {
			if before := last[token.Key]; before != nil && versionOf(before, token.Key) > token.Version {
				d.problem("the register accepted version %d after %d: %s", token.Version, versionOf(before, token.Key), op)
			}
			last[token.Key] = op
		}
	}
}

func versionOf(op *Op, key string) uint64 {
	for _, token := range op.Tokens {
		if token.Key == key {
			return token.Version
		}
	}
	return 0
}
