// Package donemark tells the done marks of jobs (see package jobs) from ordinary locks whose key
// happens to end in "/done". The web UI applies the same rule in markers.js.
//
// A mark is an exclusive lock on KEY/done that is never renewed. Its uid depends on the client:
//
//   - "holdfast run" uses the uid of the run, which is a [jobs.RunUID] unless --uid is set.
//   - The TypeScript client appends "/done" to the uid of the run. The Go client does the same if
//     the program chose that uid.
//   - Otherwise, the Go and Python clients generate an ordinary uid.
//
// The uid therefore identifies only some marks. For the others, the history of KEY decides.
package donemark

import (
	"context"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/locks/jobs"
)

// HistoryFunc reads one page of a server's history.
type HistoryFunc func(context.Context, holdfast.HistoryRequest) (holdfast.History, error)

// Is reports whether the holder's lock on key records the success of a job. It calls history at
// most twice, and only for a key that ends in "/done".
//
// If the history is unavailable or incomplete, a lock that has not been renewed counts as a mark.
// That is the safer mistake: an ordinary lock expires by itself, but releasing a mark repeats a job.
func Is(ctx context.Context, history HistoryFunc, key string, holder holdfast.Holder) bool {
	job, hasSuffix := strings.CutSuffix(key, jobs.DoneSuffix)
	if !hasSuffix || job == "" || holder.Mode != holdfast.Exclusive {
		return false
	}
	if jobs.IsRunUID(holder.UID) || strings.HasSuffix(holder.UID, jobs.DoneSuffix) {
		return true
	}
	runs, err := history(ctx, holdfast.HistoryRequest{Key: job})
	if err != nil {
		return !wasRenewed(holder)
	}
	if slices.ContainsFunc(runs.Holds, func(h holdfast.PastHold) bool { return h.Outcome != "" }) {
		return true
	}
	return !wasRenewed(holder) && !coversGrant(ctx, history, &runs, key, holder.Version)
}

// wasRenewed reports whether the holder has renewed its lock as a client library does, after about a
// third of the TTL. A retried lock request also restarts the TTL, but usually much earlier.
func wasRenewed(holder holdfast.Holder) bool {
	if holder.Heard == 0 && holder.Due == 0 {
		return false // the server does not know the time of the last renewal
	}
	ttl := holder.Heard + holder.Exp
	return holder.Held-holder.Heard > ttl/4
}

// coversGrant reports whether runs would contain a run that was active when key was locked with the
// given fencing token.
func coversGrant(ctx context.Context, history HistoryFunc, runs *holdfast.History, key string, version uint64) bool {
	if runs.Partial || runs.Next != "" {
		return false
	}
	current, err := history(ctx, holdfast.HistoryRequest{Key: key, Limit: 1})
	if err != nil || len(current.Holds) == 0 || current.Holds[0].Version != version {
		return false
	}
	granted := current.Holds[0].From
	// Since is either the time of the first recorded command, or the end of the last evicted hold.
	// Only in the first case, in which DeadlocksSince is the same, is that instant itself covered.
	return granted.After(runs.Since) || granted.Equal(runs.Since) && granted.Equal(runs.DeadlocksSince)
}
