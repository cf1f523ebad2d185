//go:build unix

package run

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/locks/jobs"
)

// scheduleLookupTimeout limits the lookups of warnIfScheduleIsMissing, which delay the command. A
// server with the Redis backend takes 1.5 seconds to confirm that a job has become late.
const scheduleLookupTimeout = 2 * time.Second

// warnIfScheduleIsMissing prints a warning, even with --quiet, if a run without --schedule has
// locked the key of a scheduled job's run. It contacts the server only if a key ends in a scheduled
// time, and prints nothing if the lookup fails.
func (c *Command) warnIfScheduleIsMissing(ctx context.Context, locks *client.Client, held *client.Held) {
	i := slices.IndexFunc(c.Key, func(key string) bool {
		_, isRun := jobs.ScheduledTime(key)
		return isRun
	})
	if c.scheduled != nil || i < 0 {
		return
	}
	key, name := c.Key[i], jobs.Name(c.Key[i])
	// If an outage starts now, the lock must outlast the lookup, or the command would not start, even
	// with --keep-going.
	ctx, cancel := context.WithTimeout(ctx, min(scheduleLookupTimeout, held.Left()/4))
	defer cancel()
	if !usesSchedule(ctx, locks, name) {
		return
	}
	effect := "its success does not count for the job"
	if c.Done > 0 {
		effect = "its success can end the job's monitoring until the next success with --schedule"
	}
	fmt.Fprintf(os.Stderr, "holdfast: %q is a scheduled job, but --schedule is missing, so this run can overlap the job's other runs, and %s; "+
		"for a rerun, use the job's usual command with -k %s\n", name, effect, output.ShellWord(key))
}

// usesSchedule reports whether the server knows that the named job runs with --schedule.
func usesSchedule(ctx context.Context, locks *client.Client, name string) bool {
	summary, err := locks.Jobs(ctx, holdfast.JobsRequest{Prefix: name + "/", Limit: holdfast.MaxPage})
	i := slices.IndexFunc(summary.Jobs, func(job holdfast.Job) bool { return jobs.Name(job.Last.Key) == name })
	if err != nil || i < 0 {
		return false
	}
	job := summary.Jobs[i]
	if jobs.IsScheduled(&job) {
		return true
	}
	// A job has no due time from its schedule if it is in --expect-jobs, or has never succeeded. In
	// those cases, find out whether its last finished run also held JOB/running, as only a scheduled
	// run does. Job.Last cannot be used, because it may be the caller's own run.
	finished := cmp.Or(job.LastSuccess, job.LastFailure)
	if finished == nil || job.LastSuccess != nil && job.Prefix == "" {
		return false
	}
	past, err := locks.History(ctx, holdfast.HistoryRequest{Key: runningKey(name), UID: finished.UID, Limit: 1})
	return err == nil && len(past.Holds) > 0 && past.Holds[0].Mode == holdfast.Shared
}
