package redischeck

import (
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/anishathalye/porcupine"
)

// operation is a command, or a whole transaction from MULTI to EXEC, together with its reply.
type operation struct {
	connection  int
	sequence    int // counts the connection's operations from 1
	commands    []string
	transaction bool
	reply       string

	// lostAttempt marks the copy of an operation in a history with a leader change. The copy
	// stands for an attempt that the server may have made without learning its outcome.
	lostAttempt bool
}

func (op operation) failed() bool {
	return op.reply == unknown || op.reply == tryAgain || op.reply == contended
}

func (op operation) String() string {
	text := strings.Join(op.commands, "; ")
	if op.transaction {
		text = "MULTI; " + text + "; EXEC"
	}
	if op.lostAttempt {
		return "possible lost attempt: " + text
	}
	return text + " → " + op.reply
}

// end is the reply of an artificial operation that follows all operations with a known outcome.
const end = "end of the history"

// connections is a set of connection numbers.
type connections uint32

const maxConnections = clients * connectionsPerClient

// key is the state of one key.
type key struct {
	value
	undelivered bool        // the server may still release it for a client that got no reply
	attempted   connections // their lost attempts created this key or tried to delete it

	watching connections
	written  connections // the key was written after their WATCH
	seen     connections // they have seen a value other than atWatch
	atWatch  [maxConnections]value
}

// state is the state of the sequential model. It is copied and compared as a whole.
type state struct {
	keys     [2]key
	finished [maxConnections]int // the sequence number of each connection's last operation
	ended    bool
	presumed connections // the server will take their lost attempts for successful
}

// model specifies real Redis if strict is set, and Holdfast otherwise.
type model struct {
	strict bool
}

func (m model) porcupine() porcupine.Model {
	seed := maphash.MakeSeed()
	return (&porcupine.NondeterministicModel{
		Init: func() []any { return []any{state{}} },
		Step: func(before, input, _ any) (after []any) {
			for _, s := range before.(state).withRevocations() {
				for _, next := range m.step(s, input.(operation)) {
					after = append(after, next)
				}
			}
			return after
		},
		Hash:              func(s any) uint64 { return maphash.Comparable(seed, s) },
		Equal:             func(a, b any) bool { return a == b },
		DescribeOperation: func(input, _ any) string { return input.(operation).String() },
		DescribeState:     func(s any) string { return fmt.Sprint(s.(state).keys[0].value, s.(state).keys[1].value) },
	}).ToModel()
}

// withRevocations returns s, and the states in which the server has released undelivered keys.
func (s state) withRevocations() []state {
	all := []state{s}
	for i := range s.keys {
		if s.keys[i].undelivered {
			for _, next := range all {
				next.keys[i].write(value{})
				all = append(all, next)
			}
		}
	}
	return all
}

func (k *key) write(v value) {
	k.undelivered = k.undelivered && v == k.value
	k.value, k.written = v, k.watching
	if v.kind == "" {
		k.attempted = 0
	}
}

// step returns the states that can follow s if op takes effect now and has the recorded reply.
func (m model) step(s state, op operation) []state {
	me := connections(1) << op.connection
	// To keep the search small, operations without an effect are accepted in few places: a lost
	// attempt after its operation, and an operation with an unknown outcome after the end.
	switch {
	case op.reply == end, s.ended:
		return []state{{ended: true}}
	case op.lostAttempt && s.finished[op.connection] >= op.sequence:
		return []state{s}
	case op.lostAttempt:
		return m.loseAttempt(s, op)
	}
	var next []state
	mayCommit, mayAbort := m.checkWatches(&s, op)
	switch name, key, _ := strings.Cut(op.commands[0], " "); {
	case (s.keys[0].attempted|s.keys[1].attempted)&me != 0:
		// While the key of a lost attempt exists, the server can tell what became of the attempt.
	case s.presumed&me != 0, op.reply == tryAgain, op.reply == contended, op.reply == null && mayAbort:
		next = append(next, s)
	case name == "WATCH":
		for i := range s.keys {
			if k := &s.keys[i]; strings.Contains(key, keyNames[i]) {
				k.watching |= me
				k.atWatch[op.connection] = k.value
			}
		}
		next = append(next, s)
	case mayCommit:
		next = append(next, m.commit(s, op)...)
	}
	for i := range next {
		next[i].finish(op)
	}
	return next
}

func (s *state) finish(op operation) {
	me := connections(1) << op.connection
	s.finished[op.connection] = op.sequence
	s.presumed &^= me
	if !op.transaction {
		return
	}
	for i := range s.keys {
		k := &s.keys[i]
		k.watching, k.written, k.seen = k.watching&^me, k.written&^me, k.seen&^me
		k.atWatch[op.connection] = value{}
	}
}

// checkWatches returns the outcomes that the watched keys permit for op. Redis aborts after any
// write. Holdfast may then abort, and must in the cases under "WATCH compares states" in the manual.
func (m model) checkWatches(s *state, op operation) (mayCommit, mayAbort bool) {
	me := connections(1) << op.connection
	mayCommit = true
	for i := range s.keys {
		if k := &s.keys[i]; op.transaction && k.written&me != 0 {
			mayAbort = true
			mayCommit = mayCommit && !m.strict && k.seen&me == 0 && k.value == k.atWatch[op.connection]
		}
	}
	return mayCommit, mayAbort
}

// execute runs the commands of op without changing s. It reports whether they explain op.reply.
func (m model) execute(s *state, op operation) (x execution, matches bool) {
	x.values = [2]value{s.keys[0].value, s.keys[1].value}
	x.noOverwrite = !m.strict && !op.transaction // transactions use a plain SET only on watched keys
	var replies []string
	for _, command := range op.commands {
		replies = append(replies, x.call(command))
	}
	reply := replies[0]
	if op.transaction {
		reply = array(replies)
	}
	return x, op.reply == reply || op.reply == unknown
}

// changes classifies what an execution does to each key.
type changes struct {
	created, deleted [2]bool
	replaces         bool // it changes the value of an existing key
	onlyLists        bool // it changes nothing but lists
}

func (s *state) changesOf(x execution) changes {
	c := changes{onlyLists: true}
	for i, after := range x.values {
		if before := s.keys[i].value; before != after {
			c.created[i], c.deleted[i] = before.kind == "", after.kind == ""
			c.replaces = c.replaces || !c.created[i] && !c.deleted[i]
			c.onlyLists = c.onlyLists && (before.kind == "list" || after.kind == "list")
		}
	}
	return c
}

func (m model) commit(s state, op operation) (next []state) {
	x, matches := m.execute(&s, op)
	if !matches || op.reply == unknown && x.written == [2]bool{} {
		return nil
	}
	c := s.changesOf(x)
	for i := range s.keys {
		// The server retries a release whose outcome is unknown, but only key by key.
		if op.reply == unknown && c.deleted[i] && !c.replaces && !c.onlyLists {
			partial := s
			partial.keys[i].write(value{})
			partial.keys[1-i].undelivered = partial.keys[1-i].undelivered || c.deleted[1-i]
			next = append(next, partial)
		}
	}
	for i := range s.keys {
		k := &s.keys[i]
		if before := k.atWatch[op.connection]; x.read[i] && (k.value != before || x.values[i] != before) {
			k.seen |= k.watching & (1 << op.connection)
			k.atWatch[op.connection] = value{} // it no longer matters
		}
		if x.written[i] {
			k.write(x.values[i])
		}
	}
	return append(next, s)
}

// loseAttempt models "Retries after a leader change" in the manual. If the attempt has created a
// key, the operation can run again once that key has been deleted. If the attempt would have deleted
// a key, the operation can report success once another client has deleted that key.
func (m model) loseAttempt(s state, op operation) []state {
	me := connections(1) << op.connection
	mayCommit, _ := m.checkWatches(&s, op)
	if !mayCommit || strings.HasPrefix(op.commands[0], "WATCH") {
		return nil
	}
	x, matches := m.execute(&s, op)
	c := s.changesOf(x)
	creates := c.created[0] || c.created[1]
	if c.onlyLists || !creates && (c.replaces || !matches) {
		return nil
	}
	if !creates {
		s.presumed |= me
	}
	for i := range s.keys {
		k := &s.keys[i]
		if creates && x.written[i] {
			k.write(x.values[i])
		}
		if c.created[i] || c.deleted[i] && !creates {
			k.attempted |= me
		}
	}
	return []state{s}
}
