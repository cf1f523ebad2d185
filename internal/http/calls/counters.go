package calls

import (
	"time"

	"holdfast"
	"holdfast/internal/platform/stats"
	"holdfast/internal/wire"
)

// The outcomes of requests, in addition to the codes of refusals.
const (
	OutcomeOK           = "ok"
	OutcomeDisconnected = "gone"  // the client closed the connection, or the answer is incomplete
	outcomeOther        = "other" // a code that this version does not know, from a leader of another version
)

var outcomes = []string{
	OutcomeOK, OutcomeDisconnected, outcomeOther,
	string(holdfast.CodeInvalid), string(holdfast.CodeUnauthenticated), string(holdfast.CodeForbidden),
	string(holdfast.CodeNotFound), string(holdfast.CodeMethodNotAllowed), string(holdfast.CodeLocked),
	string(holdfast.CodeDeadlock), string(holdfast.CodeTooLarge), string(holdfast.CodeUnsupportedMedia),
	string(holdfast.CodeLimit), string(holdfast.CodeCancelled),
	string(holdfast.CodeUnavailable),
}

// The operations of requests, in addition to the values of operationId in openapi.yaml.
const (
	operationWait = "lock_wait" // a lock with a wait: how long it takes depends on other owners
	OperationNone = "none"      // refused before a route was found
)

// Operation returns the name of a call in metrics.
func Operation(body *wire.Request) string {
	if body.Op == wire.OpLock && body.Wait > 0 {
		return operationWait
	}
	return body.Op.String()
}

type Counters struct{ stats.Outcomes }

// NewCounters returns counters for these operations, and for the two above.
func NewCounters(operations ...string) *Counters {
	return &Counters{stats.NewOutcomes(append(operations, operationWait, OperationNone), outcomes)}
}

// Count counts a request. The counters must know its operation.
func (c *Counters) Count(operation, outcome string, took time.Duration) {
	h, known := c.Outcomes[operation][outcome]
	if !known {
		h = c.Outcomes[operation][outcomeOther]
	}
	h.Add(int64(took))
}
