package rpc

import (
	"time"

	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire/messages"
)

// A node that is cut off from its cluster keeps a waiting request for several seconds, in case the
// network recovers. It rejects this client's requests early, so that they can move to another node.
// If all nodes are cut off, moving gains nothing, so the client spends that time on retries instead.

const (
	// cutOffAllowance is how much sooner a node rejects the requests of clients that fail over.
	cutOffAllowance = 6 * time.Second

	// cutOffDetection is the shortest time that a node needs to find out that it is cut off. A request
	// that fails faster was sent during the outage.
	cutOffDetection = time.Second
)

// allowForCutOff postpones the retry timeout if the failed attempt, which started at began, was
// waiting at a node when that node was cut off. The extra time ends at waitUntil at the latest. Call
// it only for the first failure of an outage, so that slow rejections cannot keep adding time.
func (r *retries) allowForCutOff(failed *failure, began, waitUntil time.Time) {
	rejectedEarly := messages.IsNoLeader(failed.Error)
	now := monotonic.Now()
	if rejectedEarly && r.timeout > 0 && now.Sub(began) >= cutOffDetection && waitUntil.After(now) {
		r.began = now.Add(min(cutOffAllowance, waitUntil.Sub(now)))
	}
}
