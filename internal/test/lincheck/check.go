package lincheck

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"holdfast"
)

// Verdict is the result of a check.
type Verdict struct {
	Problems []string // empty if the history obeys the rules

	history        []Op
	visualizations []visualization
}

type visualization struct {
	model porcupine.Model
	info  porcupine.LinearizationInfo
}

// Check checks that history obeys the rules. The budget argument limits each search for a
// linearization of a group of keys. A group that remains undecided is reported as a problem.
func Check(history []Op, budget time.Duration) *Verdict {
	v := &Verdict{history: slices.Clone(history)}
	for i := range v.history {
		v.history[i].ID = i
	}
	v.Problems = checkInvariants(history)
	setFloors(v.history)
	granted := earliestGrants(v.history)
	for _, group := range groups(v.history) {
		v.checkOrder(group, granted, budget)
	}
	return v
}

// Err returns the problems as one error, or nil.
func (v *Verdict) Err() error {
	if len(v.Problems) == 0 {
		return nil
	}
	const most = 20
	shown := v.Problems[:min(most, len(v.Problems))]
	if more := len(v.Problems) - len(shown); more > 0 {
		shown = append(slices.Clone(shown), fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(shown, "\n"))
}

// Save writes the data needed to debug a failure into dir: the history, the list of problems, and a
// visualization of each group of keys that could not be linearized.
func (v *Verdict) Save(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := SaveHistory(filepath.Join(dir, "history.jsonl"), v.history); err != nil {
		return err
	}
	problems := strings.Join(v.Problems, "\n") + "\n"
	if err := os.WriteFile(filepath.Join(dir, "problems.txt"), []byte(problems), 0o644); err != nil {
		return err
	}
	for i, p := range v.visualizations {
		if err := porcupine.VisualizePath(p.model, p.info, filepath.Join(dir, fmt.Sprintf("picture-%d.html", i+1))); err != nil {
			return err
		}
	}
	return nil
}

// SaveHistory writes history to the named file as JSON, one call per line.
func SaveHistory(name string, history []Op) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(file)
	lines := json.NewEncoder(buffered)
	for _, op := range history {
		if err := lines.Encode(op); err != nil {
			return err
		}
	}
	return errors.Join(buffered.Flush(), file.Close())
}

// attemptsEnd is the outcome of a synthetic operation that the checker adds for a retried lock
// request. It marks the point after which the request's earlier attempts can no longer be granted.
const attemptsEnd Outcome = "attempts end"

// group holds the calls on a set of related keys. Two keys are related if they appear in the same
// call or are used by the same owner. Different groups can be checked independently.
type group struct {
	keys string
	ops  []*Op
}

// setFloors sets Op.floor for each call in history. A call's floor is the highest version that the
// service had returned before the call started.
func setFloors(history []Op) {
	newest := newest(history)
	for i := range history {
		op := &history[i]
		if n := sort.Search(len(newest), func(i int) bool { return newest[i].at >= op.Call }); n > 0 {
			op.floor = newest[n-1].version
		}
	}
}

// groups partitions history into groups that can be checked independently. Keys belong to the same
// group if they are requested together or by the same owner.
//
// The result omits:
//
//   - Calls with no effect, writes, and job calls.
//   - Calls with an unknown outcome, except for locks and unlocks.
//   - Whole groups that the model cannot check, because some of their requests are unrecorded or
//     have no versions.
func groups(history []Op) []group {
	of := unionFind{}
	for i := range history {
		op := &history[i]
		names := namesOf(op)
		for _, name := range names[1:] {
			of.join(names[0], name)
		}
	}
	byRoot := map[string]*group{}
	shared := map[ownerKey]bool{} // owner and key of every shared hold
	for i := range history {
		for j, token := range history[i].Held {
			if op := &history[i]; op.Kind == Lock && j < len(op.Asks) && op.Asks[j].Mode == holdfast.Shared {
				shared[ownerKey{op.UID, token.Key}] = true
			}
		}
	}
	unseen := map[string]bool{} // the groups that the model cannot check, by root
	for i := range history {
		if op := &history[i]; op.Kind == Holding || op.Redis || op.Outcome == Withdrawn || op.locksShortTimeoutKey() {
			unseen[of.root(namesOf(op)[0])] = true
		}
	}
	for i := range history {
		op := &history[i]
		shows := op.Outcome != NoEffect && op.Kind != Write && !op.isAboutJob() && !unseen[of.root(namesOf(op)[0])]
		if op.Outcome == Open && op.Kind != Lock && op.Kind != Unlock {
			// Omit reads and extensions with an unknown outcome. The only effect that they can have
			// is to prolong a hold.
			shows = false
		}
		if !shows {
			continue
		}
		root := of.root(namesOf(op)[0])
		if byRoot[root] == nil {
			byRoot[root] = &group{}
		}
		if op.Retried && op.Outcome != Open {
			// op was retried, so an earlier attempt may have been granted at any time before the
			// final response. Model that attempt as a call with an unknown outcome, and add a
			// marker after which it can no longer be granted.
			attempt, end := *op, *op
			attempt.Outcome = Open
			end.Outcome, end.Call = attemptsEnd, op.Return
			byRoot[root].ops = append(byRoot[root].ops, &attempt)
			if !op.MayRemainQueued && !mayBeUpgrade(op, shared) {
				byRoot[root].ops = append(byRoot[root].ops, &end)
			}
		}
		// A rejection that names no blockers is valid in any order of calls, so omit it.
		if op.Outcome != Locked || len(op.Blockers) > 0 {
			byRoot[root].ops = append(byRoot[root].ops, op)
		}
	}
	var all []group
	for _, g := range byRoot {
		g.keys = keysOf(g.ops)
		all = append(all, *g)
	}
	slices.SortFunc(all, func(a, b group) int { return cmp.Compare(a.keys, b.keys) })
	return all
}

// mayBeUpgrade reports whether op may have been an upgrade from a shared to an exclusive hold.
//
// This matters because an upgrade can leave a hold behind even though its retry is rejected:
//
//  1. The first attempt is granted. The upgraded hold keeps the TTL of the shared hold, which may
//     be longer than the TTL of the other keys in the grant.
//  2. The other keys expire, and another owner locks one of them.
//  3. The retry is rejected because of that key, although the upgraded hold still exists.
func mayBeUpgrade(op *Op, shared map[ownerKey]bool) bool {
	return op.Outcome != Done && slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool {
		return ask.Mode == holdfast.Exclusive && shared[ownerKey{op.UID, ask.Key}]
	})
}

// namesOf returns the owners and keys that op refers to.
func namesOf(op *Op) []string {
	var names []string
	if op.UID != "" {
		names = append(names, "uid "+op.UID)
	}
	for _, uid := range op.Within {
		names = append(names, "uid "+uid)
	}
	for _, ask := range op.Asks {
		names = append(names, "key "+ask.Key)
	}
	for _, token := range op.Tokens {
		names = append(names, "key "+token.Key)
	}
	for _, key := range op.Keys {
		names = append(names, "key "+key)
	}
	return names
}

func keysOf(ops []*Op) string {
	var keys []string
	for _, op := range ops {
		for _, name := range namesOf(op) {
			if key, ok := strings.CutPrefix(name, "key "); ok {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return strings.Join(slices.Compact(keys), ", ")
}

// unionFind is a union-find structure that maps each name to its parent.
type unionFind map[string]string

func (s unionFind) root(name string) string {
	for {
		up, ok := s[name]
		if !ok {
			return name
		}
		name = up
	}
}

func (s unionFind) join(a, b string) {
	a, b = s.root(a), s.root(b)
	if a != b {
		s[b] = a
	}
}

// checkOrder searches for a linearization of the calls in g, and records a problem if it finds
// none.
func (v *Verdict) checkOrder(g group, granted grantTimes, budget time.Duration) {
	m := model()
	result := findOrder(m, g.ops, granted, budget)
	switch result {
	case porcupine.Unknown:
		v.Problems = append(v.Problems, fmt.Sprintf("keys %s: within %v no order of the %d calls was found, nor that there is none",
			g.keys, budget, len(g.ops)))
	case porcupine.Illegal:
		last := firstImpossible(m, g.ops, budget)
		v.Problems = append(v.Problems, fmt.Sprintf("keys %s: by the rules no order of the calls gives this answer: %s", g.keys, last))
	}
	if result != porcupine.Ok {
		_, info := porcupine.CheckOperationsVerbose(m, operations(g.ops), min(budget, 10*time.Second))
		v.visualizations = append(v.visualizations, visualization{m, info})
	}
}

// firstImpossible returns the earliest call whose response makes the history non-linearizable.
func firstImpossible(m porcupine.Model, ops []*Op, budget time.Duration) *Op {
	var answered []*Op
	for _, op := range ops {
		if op.Outcome != Open && op.Outcome != attemptsEnd {
			answered = append(answered, op)
		}
	}
	slices.SortFunc(answered, func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	i := sort.Search(len(answered), func(i int) bool {
		return porcupine.CheckOperationsTimeout(m, operations(upTo(ops, answered[i].Return)), budget) == porcupine.Illegal
	})
	return answered[min(i, len(answered)-1)]
}

// upTo returns ops as they were known at the given moment. Locks and unlocks that were still in
// flight at that moment get the outcome Open.
func upTo(ops []*Op, moment int64) []*Op {
	var known []*Op
	for _, op := range ops {
		switch {
		case op.Call > moment:
		case op.Outcome == Open || op.Return <= moment:
			known = append(known, op)
		case op.Kind == Lock || op.Kind == Unlock:
			open := *op
			open.Outcome, open.Held, open.Blockers, open.Cycle = Open, nil, nil, nil
			known = append(known, &open)
		}
	}
	return known
}

// operations converts ops for porcupine. A call with an unknown outcome is treated as returning at
// the moment when it started. The model itself tracks the effects that the call may have later.
func operations(ops []*Op) []porcupine.Operation {
	clients := map[string]int{}
	all := make([]porcupine.Operation, len(ops))
	for i, op := range ops {
		placed := *op
		if op.Outcome == Open {
			placed.Return = op.Call
		}
		client, ok := clients[op.Client]
		if !ok {
			client = len(clients)
			clients[op.Client] = client
		}
		all[i] = porcupine.Operation{ClientId: client, Input: &placed, Call: placed.Call, Output: nil, Return: placed.Return}
	}
	return all
}

// model returns the porcupine model of the lock service.
func model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return &state{} },
		Step: func(s, input, _ any) (bool, any) {
			next, wrong := s.(*state).apply(input.(*Op))
			return wrong == "", next
		},
		Equal:             func(a, b any) bool { return a.(*state).equal(b.(*state)) },
		Hash:              func(s any) uint64 { return s.(*state).hash() },
		DescribeOperation: func(input, _ any) string { return input.(*Op).String() },
		DescribeState:     func(s any) string { return s.(*state).String() },
	}
}

// String formats the call and its response on one line.
func (op *Op) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s", op.Client, op.Kind)
	if op.UID != "" {
		fmt.Fprintf(&b, " %s", op.UID)
	}
	for _, ask := range op.Asks {
		fmt.Fprintf(&b, " %s", ask.Key)
		if ask.Mode == holdfast.Shared {
			fmt.Fprintf(&b, "(shared")
			if ask.Weight > 0 {
				fmt.Fprintf(&b, " %d/%d", ask.Weight, ask.Limit)
			} else if ask.Limit > 0 {
				fmt.Fprintf(&b, " %d", ask.Limit)
			}
			b.WriteByte(')')
		}
	}
	writeTokens(&b, op.Tokens)
	for _, key := range op.Keys {
		fmt.Fprintf(&b, " %s", key)
	}
	if op.Exp > 0 {
		fmt.Fprintf(&b, " exp %d", op.Exp)
	}
	if op.Wait > 0 {
		fmt.Fprintf(&b, " wait %d", op.Wait)
	}
	fmt.Fprintf(&b, " -> %s", op.Outcome)
	writeTokens(&b, op.Held)
	if len(op.Lost) > 0 {
		b.WriteString(" lost")
		writeTokens(&b, op.Lost)
	}
	if op.Kind == CheckKeys {
		fmt.Fprintf(&b, " %v", op.AnyHeld)
	}
	for _, blocker := range op.Blockers {
		if blocker.Waiting {
			fmt.Fprintf(&b, " %s waits for %s", blocker.UID, blocker.Key)
		} else {
			fmt.Fprintf(&b, " %s holds %s=%d", blocker.UID, blocker.Key, blocker.Version)
		}
	}
	for _, link := range op.Cycle {
		fmt.Fprintf(&b, " %s waits for %s;", link.UID, link.Key)
	}
	for _, holder := range op.Holders {
		fmt.Fprintf(&b, " %s=%d", holder.UID, holder.Version)
		if holder.Weight > 0 {
			fmt.Fprintf(&b, "(weight %d)", holder.Weight)
		}
	}
	for _, waiter := range op.Waiters {
		fmt.Fprintf(&b, " +%s", waiter.UID)
	}
	fmt.Fprintf(&b, " [%.3f ms to %.3f ms]", float64(op.Call)/1e6, float64(op.Return)/1e6)
	return b.String()
}

func writeTokens(b *strings.Builder, tokens []holdfast.Token) {
	for _, token := range tokens {
		fmt.Fprintf(b, " %s=%d", token.Key, token.Version)
	}
}

// String lists the holds.
func (s *state) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%.3f ms:", float64(s.now)/1e6)
	for i := range s.holds {
		h := &s.holds[i]
		fmt.Fprintf(&b, " %s=%d %s %s to %.3f", h.key, h.version, h.uid, h.mode, float64(h.end)/1e6)
		if h.uncertain() {
			b.WriteByte('?')
		}
	}
	return b.String()
}
