package storeapi

import (
	"cmp"
	"strings"
	"time"
)

// RedisOwnerMark appears in the UID of every lock that is acquired over the Redis protocol.
const RedisOwnerMark = "redis-client/"

// RedisProcessIDLength is the length of the random lower-case Base32 string that identifies a server
// process in the UIDs of its Redis clients.
const RedisProcessIDLength = 13

// Revocable reports whether a store may revoke an undelivered grant of the owner uid.
//
// It must not if a Redis command other than LOCK created the holds. A client that gets no reply to
// such a command can learn in many ways that it succeeded: from a value, a key's existence, another
// key that its script changed, or a notification. It then relies on the TTL, as it would on Redis.
//
// The UID identifies these holds. It continues after RedisOwnerMark with the client's name, a slash,
// the server's process ID and a counter. The UID of a LOCK command has no such slash.
func Revocable(uid string) bool {
	_, rest, _ := strings.Cut(uid, RedisOwnerMark)
	slash := strings.LastIndexByte(rest, '/')
	id := rest[slash+1:]
	if slash < 0 || len(id) <= RedisProcessIDLength {
		return true
	}
	// A client library on a host named redis-client generates similar UIDs.
	return strings.Trim(id[:RedisProcessIDLength], "abcdefghijklmnopqrstuvwxyz234567") != ""
}

// isRedisOwner reports whether the Redis port has generated uid. RedisOwnerMark alone does not
// tell, because a host name or a UID prefix may contain it too.
func isRedisOwner(uid string) bool {
	if !Revocable(uid) {
		// The random part of a Python or TypeScript client's UID can resemble a server's process ID.
		return !endsInHex(uid, "/", 20)
	}
	// The owner of a LOCK command is a hash of the value.
	return endsInHex(uid, RedisOwnerMark, 32)
}

// endsInHex reports whether s ends with mark followed by exactly n lower-case hexadecimal digits.
func endsInHex(s, mark string, n int) bool {
	start := len(s) - n
	return start >= 0 && strings.HasSuffix(s[:start], mark) && strings.Trim(s[start:], "0123456789abcdef") == ""
}

// RenewalDue returns the value of [holdfast.Holder.Due] for the owner uid, given the TTL of its
// hold and the time since its last renewal. It assumes three renewals per TTL.
//
// The result is zero, which means "unknown", for a Redis client, because every Redis lock library
// has its own schedule. A renewal that is due right now is therefore reported as 1 ms overdue.
func RenewalDue(uid string, ttl, sinceRenewal time.Duration) time.Duration {
	if isRedisOwner(uid) {
		return 0
	}
	return cmp.Or((ttl/3 - sinceRenewal).Truncate(time.Millisecond), -time.Millisecond)
}
