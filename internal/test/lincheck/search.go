package lincheck

import (
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Porcupine tries each call as early as possible. However, the grant of a semaphore fits almost anywhere
// in its wait, until a later call contradicts it, and undoing that choice takes exponential time. This
// file guides the search to the part of the wait in which the grant is likely.

// findOrder searches for a linearization of ops. It tries the likely orders first, and all orders if
// none of those is valid. Each of the two searches may take up to budget.
func findOrder(m porcupine.Model, ops []*Op, granted grantTimes, budget time.Duration) porcupine.CheckResult {
	if porcupine.CheckOperationsTimeout(m, likelyOperations(ops, granted), budget) == porcupine.Ok {
		return porcupine.Ok
	}
	return porcupine.CheckOperationsTimeout(m, operations(ops), budget)
}

// likelyOperations is like operations, but a successful lock call starts only when its versions can
// have been granted, and after the start of each concurrent Get that lists its owner as a waiter.
// This only shortens calls, so a valid order of the result is also valid for ops.
func likelyOperations(ops []*Op, granted grantTimes) []porcupine.Operation {
	seenWaiting := map[string][]int64{} // the start times of the Gets, by the waiter's uid
	for _, op := range ops {
		for _, waiter := range op.Waiters {
			seenWaiting[waiter.UID] = append(seenWaiting[waiter.UID], op.Call)
		}
	}
	all := operations(ops)
	for i, op := range ops {
		if op.Kind != Lock || op.Outcome != Done {
			continue
		}
		start := op.Call
		for _, token := range op.Held {
			start = max(start, granted[token.Version])
		}
		for _, at := range seenWaiting[op.UID] {
			if at < op.Return {
				start = max(start, at+1)
			}
		}
		all[i].Call = min(start, op.Return)
	}
	return all
}

// grantTimes maps each version to the earliest time at which the service can have granted it.
type grantTimes map[uint64]int64

// earliestGrants returns the grantTimes of history. A version is granted after its owner's first lock
// request has started, and after all lower versions (rule 5).
func earliestGrants(history []Op) grantTimes {
	firstRequest := map[string]int64{} // by uid
	owners := map[uint64]string{}      // by version
	for i := range history {
		op := &history[i]
		if op.Kind != Lock || op.Redis {
			continue
		}
		if first, seen := firstRequest[op.UID]; !seen || op.Call < first {
			firstRequest[op.UID] = op.Call
		}
		for _, token := range op.Held {
			owners[token.Version] = op.UID
		}
	}
	times := grantTimes{}
	var earliest int64
	for _, version := range slices.Sorted(maps.Keys(owners)) {
		earliest = max(earliest, firstRequest[owners[version]])
		times[version] = earliest
	}
	return times
}
