//go:build unix

package run

import (
	"context"
	"fmt"
	"os"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/locks/jobs"
)

// outcomeLookupTimeout limits the lookup of another run's outcome, which delays the done mark.
const outcomeLookupTimeout = 5 * time.Second

// nextDue returns when the job's next success is due, given that this run has just succeeded. It
// fails only if no server is available. Canceling ctx skips the lookups, with a warning.
//
// Any success clears the job's failure on the server. If the job's latest run is known not to be
// done, a rerun of an earlier time therefore leaves that run due, which makes the job late.
func (c *Command) nextDue(ctx context.Context, locks *client.Client) (time.Time, error) {
	r, now := c.scheduled, time.Now()
	latest := r.times.Current(now)
	if !r.rerun || !latest.At.After(r.At) {
		return r.nextAfter(now).Add(c.LateAfter), nil
	}
	key := jobs.ScheduledKey(r.job, latest.At)
	done, err := locks.Check(ctx, []string{key + jobs.DoneSuffix})
	if isOutage(err) && ctx.Err() == nil {
		return time.Time{}, err
	}
	var due time.Time
	switch {
	case !done && hasFailed(ctx, locks, key):
		due = now // the job is unhealthy already, so --late-after must not make it healthy again
	case !done && err == nil && now.Before(latest.Closes): // a done mark would outlast the window
		due = latest.At.Add(c.LateAfter)
	default:
		if !done && ctx.Err() != nil {
			fmt.Fprintf(os.Stderr, "holdfast: a signal interrupted the check of the job's latest run, so a failure of that run is no longer reported; "+
				"if it has not succeeded, use the same command with -k %s\n", output.ShellWord(key))
		}
		return latest.Next.Add(c.LateAfter), nil
	}
	fmt.Fprintf(os.Stderr, "holdfast: the job's latest run is not done yet; to run it, use the same command with -k %s\n", output.ShellWord(key))
	return due, nil
}

// hasFailed reports whether the server knows that the last attempt at the run with the given key
// failed. It returns false if the lookup fails, as it does without the "list" permission.
func hasFailed(ctx context.Context, locks *client.Client, key string) bool {
	ctx, cancel := context.WithTimeout(ctx, outcomeLookupTimeout)
	defer cancel()
	summary, err := locks.Jobs(ctx, holdfast.JobsRequest{Prefix: key, Limit: 1})
	if err != nil || len(summary.Jobs) == 0 {
		return false
	}
	last := summary.Jobs[0].Last
	return last.Key == key && jobs.IsFailure(last.Outcome)
}
