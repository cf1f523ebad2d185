package storeapi

import (
	"cmp"
	"strings"
	"time"
)

// RedisOwnerMark appears in the UID of every lock that is acquired over the Redis protocol.
const RedisOwnerMark = "redis-client/"

// RenewalDue returns the value of [holdfast.Holder.Due] for the owner uid, given the TTL of its
// hold and the time since its last renewal. It assumes three renewals per TTL.
//
// The result is zero, which means "unknown", for a Redis client, because every Redis lock library
// has its own schedule. A renewal that is due right now is therefore reported as 1 ms overdue.
func RenewalDue(uid string, ttl, sinceRenewal time.Duration) time.Duration {
	if strings.Contains(uid, RedisOwnerMark) {
		return 0
	}
	return cmp.Or((ttl/3 - sinceRenewal).Truncate(time.Millisecond), -time.Millisecond)
}
