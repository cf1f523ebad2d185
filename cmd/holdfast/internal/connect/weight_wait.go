package connect

import (
	"context"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
)

// weightPrefix starts the message of an "unavailable" error that rejects only weighted requests.
const weightPrefix = "weight: "

// A WeightProbe finds out whether a weighted lock request is delayed because a node is down or has
// not been upgraded. The client retries such a request without telling its caller, so the probe
// sends a request of its own. It is not safe for concurrent use.
type WeightProbe struct {
	UID  string // must differ from the uid of the delayed request
	Asks []holdfast.Ask

	accepted bool // the service accepts weights, which never changes again
}

// Obstacle returns the reason why the service cannot accept weights yet, or "" if it can or if
// that is unknown. The client must not retry. Obstacle sends nothing if Asks has no weight.
func (p *WeightProbe) Obstacle(ctx context.Context, locks *client.Client) string {
	if p.accepted || !slices.ContainsFunc(p.Asks, func(a holdfast.Ask) bool { return a.Weight > 1 }) {
		return ""
	}
	grant, err := locks.Lock(ctx, holdfast.LockRequest{UID: p.UID, Keys: p.Asks, Exp: time.Second})
	if holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
		if reason, found := strings.CutPrefix(Message(err), weightPrefix); found {
			return reason
		}
		return ""
	}
	p.accepted = true
	if err == nil {
		// If the unlock fails, the lock expires.
		_, _ = locks.Unlock(ctx, holdfast.UnlockRequest{UID: p.UID, Tokens: grant.Tokens})
	}
	return ""
}
