package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/wire"
)

// rememberedRuns is how many runs a runTracker remembers. Servers whose clocks differ report
// different runs as the latest, and a done mark allows for an hour of those.
const rememberedRuns = 64

// scheduledRun is the response to GET /schedule.
type scheduledRun struct {
	Time                  time.Time
	Zone                  string
	Key, Running, Note    string
	SupersededBy          []string
	Age, Left, Next, Done time.Duration

	requested, received clock.Instant
}

// timeInZone returns the scheduled time in the schedule's zone. It keeps the server's offset if this
// machine does not know the zone, or has other rules for it that would change the time of day.
func (r scheduledRun) timeInZone() time.Time {
	zone, err := time.LoadLocation(r.Zone)
	if err != nil {
		return r.Time
	}
	_, serverOffset := r.Time.Zone()
	if _, offset := r.Time.In(zone).Zone(); offset != serverOffset {
		return r.Time
	}
	return r.Time.In(zone)
}

// runTracker decides which runs of a scheduled job this process attempts.
type runTracker struct {
	client  *Client
	query   url.Values
	catchUp time.Duration
	began   clock.Instant
	first   time.Time // the scheduled time in the first response

	seen    []string        // the keys of the latest runs, oldest first
	pending map[string]bool // those that this process has yet to attempt
}

func (c *Client) newRunTracker(job, cron string, lateAfter, catchUp time.Duration) *runTracker {
	query := queryOf(map[string]any{"job": job, "schedule": cron, "late_after": lateAfter.Milliseconds(), "uid": c.newUID()})
	return &runTracker{client: c, query: query, catchUp: catchUp, began: clock.Now(), pending: map[string]bool{}}
}

// hasStarted reports whether a server has accepted the schedule.
func (t *runTracker) hasStarted() bool { return !t.first.IsZero() }

// isDue reports whether this process should attempt run.
func (t *runTracker) isDue(run scheduledRun) bool { return run.Left > 0 && t.pending[run.Key] }

// settle records that this process will not attempt run again.
func (t *runTracker) settle(run scheduledRun) { delete(t.pending, run.Key) }

// resolve requests the job's latest run, and tries each server at most once.
func (t *runTracker) resolve(ctx context.Context) (scheduledRun, error) {
	requested := clock.Now()
	call := &rpc.Call{Method: http.MethodGet, Path: "schedule", ResponseField: "superseded_by", Query: t.query, Timeout: -1}
	body, err := t.client.caller.Do(ctx, call)
	if err != nil {
		return scheduledRun{}, err
	}
	run, err := wire.Read[scheduledRun](body)
	run.requested, run.received = requested, clock.Now()
	return run, err
}

// latest returns the job's latest run. A run from before this process's start becomes due only if
// it is in progress or within the catch-up period, because a first deployment would otherwise
// repeat work.
func (t *runTracker) latest(ctx context.Context) (scheduledRun, error) {
	run, err := t.resolve(ctx)
	if err != nil || slices.Contains(t.seen, run.Key) {
		return run, err
	}
	if !t.hasStarted() {
		t.first = run.Time
	}
	ageAtStart := run.Age - t.began.Elapsed()
	catchesUp := run.Time.Equal(t.first) && ageAtStart <= t.catchUp
	pending := run.Time.After(t.first) || ageAtStart <= 0 || catchesUp
	if !pending {
		pending, err = t.client.Check(ctx, []string{run.Key})
		if err != nil {
			return run, err
		}
	}
	t.seen, t.pending[run.Key] = append(t.seen, run.Key), pending
	if len(t.seen) > rememberedRuns {
		delete(t.pending, t.seen[0])
		t.seen = t.seen[1:]
	}
	return run, nil
}

// confirm returns the run to attempt after the wait for the job's lock, which may have been long.
// The caller must check that the result is still due.
func (t *runTracker) confirm(ctx context.Context, run scheduledRun) (scheduledRun, error) {
	// A standby usually finds the run done, and then needs no other request.
	done, err := t.client.Check(ctx, []string{run.Key + jobs.DoneSuffix})
	if err != nil {
		return run, err
	}
	if done {
		t.settle(run)
		return run, nil
	}
	latest, err := t.latest(ctx)
	if err != nil {
		return run, err
	}
	if latest.Time.After(run.Time) {
		t.settle(run)
	}
	if !latest.Time.Before(run.Time) { // an earlier run comes from a server whose clock is behind
		run = latest
	}
	superseded, err := t.client.Check(ctx, run.SupersededBy)
	if superseded || run.Left == 0 {
		t.settle(run)
	}
	return run, err
}

// doneNote returns the note for the done mark of run, which has just succeeded. If later times have
// passed meanwhile, the next success is due only after the following time.
func (t *runTracker) doneNote(ctx context.Context, run scheduledRun) string {
	if run.requested.Elapsed() < run.Next {
		return run.Note
	}
	latest, err := t.resolve(ctx)
	if err != nil || !latest.Time.After(run.Time) {
		return run.Note // recording the success matters more than its due time
	}
	return latest.Note
}
