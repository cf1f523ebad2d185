package redischeck

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	clients        = 6
	turnsPerClient = 12
	// A client reconnects after a failed operation. The limit keeps the search small, because an
	// operation with an unknown outcome can take effect at any later time.
	connectionsPerClient = 3
)

// history records the operations of all clients on one pair of keys.
type history struct {
	prefix   string // of the keys
	workload workload
	shared   *sharedPipelines // nil if each client has its own connection
	began    time.Time
	warmedUp chan struct{} // closed after a quarter of the turns

	mu         sync.Mutex
	sent       int
	operations []porcupine.Operation
}

func (h *history) now() int64 { return int64(time.Since(h.began)) }

// runClient sends the operations of the given client. It moves to the next server after a failure.
func (h *history) runClient(client int, rng *rand.Rand, servers []*server) {
	turns := turnsPerClient
	for n := 0; n < connectionsPerClient && turns > 0; n++ {
		s := servers[(client+n)%len(servers)]
		conn, err := h.connect(s)
		if err != nil {
			continue
		}
		c := &connection{pipeline: conn, number: client*connectionsPerClient + n}
		for healthy := true; healthy && turns > 0; turns-- {
			healthy = h.record(c, h.workload.next(rng, h.shared == nil))
		}
		if h.shared == nil {
			conn.close()
		}
	}
}

func (h *history) connect(s *server) (*pipeline, error) {
	if h.shared == nil {
		return dial(s)
	}
	return h.shared.to(s)
}

// record runs operations until one fails, and reports whether all have succeeded.
func (h *history) record(c *connection, operations []operation) bool {
	first := c.sequence + 1
	for _, op := range operations {
		c.sequence++
		op.connection, op.sequence = c.number, c.sequence
		commands := op.commands
		if op.transaction {
			commands = slices.Concat([]string{"MULTI"}, commands, []string{"EXEC"})
		}
		called := h.now()
		op.reply = c.exchange(h.prefix, commands)
		returned := h.now()
		if op.reply == unknown {
			returned = math.MaxInt64
		}
		h.mu.Lock()
		h.operations = append(h.operations, porcupine.Operation{ClientId: c.number, Input: op, Call: called, Return: returned})
		h.sent++
		if h.sent == clients*turnsPerClient/4 {
			close(h.warmedUp)
		}
		if op.failed() && !op.transaction {
			// No EXEC will follow, so a pending WATCH would only enlarge the search.
			h.operations = slices.DeleteFunc(h.operations, func(recorded porcupine.Operation) bool {
				earlier := recorded.Input.(operation)
				return earlier.connection == c.number && earlier.sequence >= first && strings.HasPrefix(earlier.commands[0], "WATCH")
			})
		}
		h.mu.Unlock()
		if op.failed() {
			return false
		}
	}
	return true
}

// suspects returns the sets of operations to try as those with a lost attempt. Lost attempts are rare,
// and each one multiplies the search. So each of the slowest operations comes first on its own, and
// then they come in growing groups.
func (h *history) suspects() (sets [][]porcupine.Operation) {
	slowest := slices.SortedFunc(slices.Values(h.operations), func(a, b porcupine.Operation) int { return cmp.Compare(b.Return-b.Call, a.Return-a.Call) })
	for i := range min(maxConnections, len(slowest)) {
		sets = append(sets, slowest[i:i+1])
	}
	for n := clients; n < 4*len(slowest); n *= 4 {
		sets = append(sets, slowest[:min(n, len(slowest))])
	}
	return sets
}

// withLostAttempts returns the input of the check: the operations, a possible lost attempt for each
// of the suspects, and the end.
func (h *history) withLostAttempts(suspects []porcupine.Operation) []porcupine.Operation {
	all := slices.Clone(h.operations)
	for _, recorded := range suspects {
		op := recorded.Input.(operation)
		op.lostAttempt = true
		recorded.Input, recorded.ClientId = op, recorded.ClientId+maxConnections
		all = append(all, recorded)
	}
	now := h.now() + 1
	return append(all, porcupine.Operation{Input: operation{reply: end}, Call: now, Return: now})
}

// connection is a client's view of a pipeline, which other clients may share.
type connection struct {
	*pipeline
	number, sequence int
}

// exchange expands the scripts and key names in commands, sends them, and returns the last reply.
func (c *connection) exchange(prefix string, commands []string) string {
	var expanded [][]string
	for _, command := range commands {
		words := strings.Fields(command)
		if script, found := scripts[words[0]]; found {
			words = append([]string{"EVAL", script.lua, "2"}, words[1:]...)
		}
		for i, word := range words {
			if slices.Contains(keyNames, word) {
				words[i] = prefix + word
			}
		}
		expanded = append(expanded, words)
	}
	return c.do(replyTimeout, expanded...)
}
