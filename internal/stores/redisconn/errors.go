package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/rueidis"
)

// ErrNotReached indicates that no attempt to connect has succeeded yet.
var ErrNotReached = errors.New("the Redis server has not been reached yet")

// rejections lists the prefixes of the Redis errors that guarantee that the command had no effect.
var rejections = []string{
	"WRONGPASS", "NOAUTH", "AUTH", "NOPERM", "DB index", "SELECT is not allowed in cluster mode", "READONLY", "OOM", "MISCONF", "NOREPLICAS",
	"LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "MOVED", "BUSY",
	"NEWLEVEL", // from the scripts of package redisstore
}

// explanations maps the codes of some Redis errors to better messages. The original text of these
// errors would not help an operator.
var explanations = map[string]string{
	"MOVED":    "it is a node of a cluster, so the URL must begin with redis+cluster://",
	"TRYAGAIN": "the cluster is moving the keys of this service to another node; wait until it has finished",
}

// Explain returns a message for operators that describes a Redis or connection error, with a
// suggested fix if a setting is the likely cause. nothingDone reports whether the command certainly
// had no effect.
func Explain(err error) (message string, nothingDone bool) {
	message, nothingDone = describe(err)
	if remedy := remedyFor(err); remedy != "" {
		message = strings.TrimSuffix(message, ".") + "; " + remedy
	}
	return message, nothingDone
}

// describe is like Explain, but omits the suggested fix.
func describe(err error) (message string, nothingDone bool) {
	if first, ok := errors.AsType[*firstConnectError](err); ok {
		err = first.error
	}
	text := strings.TrimPrefix(err.Error(), "ERR ")
	nothingDone = slices.ContainsFunc(rejections, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
	if _, rejected := rueidis.IsRedisErr(err); rejected || nothingDone {
		code, _, _ := strings.Cut(text, " ")
		return "Redis returned an error: " + cmp.Or(explanations[code], text), nothingDone
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return fmt.Sprintf("Redis cannot be reached: %v", op), true
	}
	switch {
	case errors.Is(err, errTooOld):
		return text, true
	case errors.Is(err, rueidis.ErrNoAddr):
		return "Redis cannot be reached", true
	case errors.Is(err, rueidis.ErrClosing): // the command may already have been sent
		return "the connection to Redis was closed", false
	case errors.Is(err, context.DeadlineExceeded):
		return "Redis is not responding", false
	}
	return "the connection to Redis failed: " + text, false
}
