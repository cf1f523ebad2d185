// Package renewal lets "holdfast run" make the Go client renew a hold early, without a public option.
package renewal

import (
	"context"
	"time"
)

// maxLead limits how early a hold is renewed. A failover takes no longer with a long TTL, and the
// renewal stays close to the time at which servers report it as due.
const maxLead = 2 * time.Second

type earlyKey struct{}

// Early returns a context with which the client renews the holds that it acquires early. An owner
// that stops its work after 2/3 of the TTL needs the extra time to fail over.
func Early(ctx context.Context) context.Context { return context.WithValue(ctx, earlyKey{}, true) }

// Lead returns how much earlier than usual to renew a hold that was acquired with ctx and has the
// given TTL.
func Lead(ctx context.Context, ttl time.Duration) time.Duration {
	if ctx.Value(earlyKey{}) == nil {
		return 0
	}
	return min(ttl/6, maxLead)
}
