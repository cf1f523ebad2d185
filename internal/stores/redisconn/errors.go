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

// ErrNotReached is the error before the first attempt to connect has succeeded.
var ErrNotReached = errors.New("the Redis server has not been reached yet")

// refusals are the beginnings of the errors of Redis after which nothing was done.
var refusals = []string{
	"WRONGPASS", "NOAUTH", "AUTH", "NOPERM", "DB index", "SELECT is not allowed in cluster mode", "READONLY", "OOM", "MISCONF", "NOREPLICAS",
	"LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "MOVED", "BUSY",
}

// meanings explains the errors whose own words do not help, by their codes.
var meanings = map[string]string{
	"MOVED":    "it is a node of a cluster, so the URL must begin with redis+cluster://",
	"TRYAGAIN": "the cluster moves the keys of this service to another node; wait until it has",
}

// Explain says what an error of Redis or of the connection means and, if a setting is the likely
// cause, what to change. It also reports whether it is certain that nothing was done.
func Explain(err error) (message string, nothingDone bool) {
	message, nothingDone = describe(err)
	if remedy := remedyFor(err); remedy != "" {
		message = strings.TrimSuffix(message, ".") + "; " + remedy
	}
	return message, nothingDone
}

// describe is Explain without the remedy.
func describe(err error) (message string, nothingDone bool) {
	if first, ok := errors.AsType[*firstConnectError](err); ok {
		err = first.error
	}
	text := strings.TrimPrefix(err.Error(), "ERR ")
	nothingDone = slices.ContainsFunc(refusals, func(begin string) bool { return strings.HasPrefix(text, begin) })
	if _, refused := rueidis.IsRedisErr(err); refused || nothingDone {
		code, _, _ := strings.Cut(text, " ")
		return "Redis refuses: " + cmp.Or(meanings[code], text), nothingDone
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return fmt.Sprintf("Redis cannot be reached: %v", op), true
	}
	switch {
	case errors.Is(err, errTooOld):
		return text, true
	case errors.Is(err, rueidis.ErrNoAddr):
		return "Redis cannot be reached", true
	case errors.Is(err, rueidis.ErrClosing): // also for requests that were sent
		return "the connection to Redis was closed", false
	case errors.Is(err, context.DeadlineExceeded):
		return "Redis does not answer", false
	}
	return "the connection to Redis failed: " + text, false
}
