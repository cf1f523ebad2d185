package calls

import (
	"time"

	"holdfast"
	"holdfast/internal/platform/stats"
	"holdfast/internal/wire"
)

// Values of the outcome label in metrics, in addition to the error codes.
const (
	OutcomeOK           = "ok"
	OutcomeDisconnected = "gone"  // the client disconnected, or the response is incomplete
	outcomeOther        = "other" // an unknown error code, from a leader that runs another version
)

var outcomes = []string{
	OutcomeOK, OutcomeDisconnected, outcomeOther,
	string(holdfast.CodeInvalid), string(holdfast.CodeUnauthenticated), string(holdfast.CodeForbidden),
	string(holdfast.CodeNotFound), string(holdfast.CodeMethodNotAllowed), string(holdfast.CodeLocked),
	string(holdfast.CodeDeadlock), string(holdfast.CodeTooLarge), string(holdfast.CodeUnsupportedMedia),
	string(holdfast.CodeLimit), string(holdfast.CodeCancelled),
	string(holdfast.CodeUnavailable),
}

// Values of the operation label in metrics. Every operationId in openapi.yaml is also a value.
const (
	operationLock   = "lock"
	operationUnlock = "unlock"

	// operationWait labels lock requests that may wait in the queue. They are counted separately,
	// because their latency depends on how long other owners hold the keys.
	operationWait = "lock_wait"
	OperationNone = "none" // a request that was rejected before it matched a route
)

// Operation returns the operation label of a call in metrics.
func Operation(body *wire.Request) string {
	if body.Op == wire.OpLock && body.Wait > 0 {
		return operationWait
	}
	if body.Op == wire.OpPeer {
		return OperationNone // only the public port exports metrics, and it rejects this operation
	}
	return body.Op.String()
}

// Counters records request latencies by operation and outcome. It is safe for concurrent use.
type Counters struct {
	stats.Outcomes

	// These fields point to the most used histograms in Outcomes, to save two map lookups per call.
	locked, lockedWithWait, unlocked *stats.Histogram
}

// NewCounters returns Counters for the given operations, plus operationWait and OperationNone.
func NewCounters(operations ...string) *Counters {
	all := stats.NewOutcomes(append(operations, operationWait, OperationNone), outcomes)
	return &Counters{
		Outcomes:       all,
		locked:         all[operationLock][OutcomeOK],
		lockedWithWait: all[operationWait][OutcomeOK],
		unlocked:       all[operationUnlock][OutcomeOK],
	}
}

// Count records a request and its latency. operation must be one that NewCounters registered.
func (c *Counters) Count(operation, outcome string, took time.Duration) {
	c.histogram(operation, outcome).Add(int64(took))
}

func (c *Counters) histogram(operation, outcome string) *stats.Histogram {
	if outcome == OutcomeOK {
		switch operation {
		case operationLock:
			return c.locked
		case operationWait:
			return c.lockedWithWait
		case operationUnlock:
			return c.unlocked
		}
	}
	if h, known := c.Outcomes[operation][outcome]; known {
		return h
	}
	return c.Outcomes[operation][outcomeOther]
}
