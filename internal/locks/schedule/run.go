package schedule

import (
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
)

// DefaultLateAfter is how long after a scheduled time a job without a success becomes late.
const DefaultLateAfter = time.Hour

// A Run describes the latest scheduled time of a job to a client library. It is the response to
// GET /schedule. Its durations are in milliseconds and count from the response, so that the client's
// clock does not matter.
type Run struct {
	Time    time.Time `json:"time"`
	Zone    string    `json:"zone"` // JSON keeps only the offset of Time
	Key     string    `json:"key"`
	Running string    `json:"running"`

	// SupersededBy lists the done marks that cancel this run, because a later run has succeeded.
	// That happens if another server's clock is ahead.
	SupersededBy []string `json:"superseded_by"`

	Age  int64 `json:"age"`  // since Time
	Left int64 `json:"left"` // until the window closes; zero if it has closed
	Next int64 `json:"next"` // until the next scheduled time; always positive

	// Done and Note are the TTL and the note of the done mark, for a success before the next time.
	Done int64  `json:"done"`
	Note string `json:"note"`
}

// Resolve returns the job's latest run at the given time. It fails with CodeInvalid, and names the
// remedy, if the job's name or the expression is a mistake.
func Resolve(job, expression string, lateAfter time.Duration, now time.Time) (Run, error) {
	job = strings.TrimRight(job, "/")
	if job == "" {
		return Run{}, holdfast.Invalid(`job: must be a name, such as "report"`)
	}
	if err := holdfast.ValidKey(jobs.ScheduledKey(job, now) + jobs.DoneSuffix); err != nil {
		return Run{}, holdfast.Invalid("job: with the time added to the name, %v", err)
	}
	if HasDateOrTime(job) {
		return Run{}, holdfast.Invalid("job: %q contains a date or time, so each run would be a separate job; give only the job's name, because the server adds the time", job)
	}
	times, err := Parse(expression)
	if err != nil {
		return Run{}, holdfast.Invalid("schedule: %v", err)
	}
	if !times.HasZone {
		return Run{}, holdfast.Invalid("schedule: must end with a time zone, as in %q", strings.Join(strings.Fields(expression), " ")+" UTC")
	}
	latest := times.Latest(now)
	window := times.WindowOf(latest)
	if latest.IsZero() || window.Next.IsZero() { // the rules of the zone have changed, or will change
		return Run{}, holdfast.Invalid("schedule: no date matches this schedule")
	}
	return Run{
		Time:         window.At,
		Zone:         times.Zone.String(),
		Key:          jobs.ScheduledKey(job, window.At),
		Running:      RunningKey(job),
		SupersededBy: []string{jobs.ScheduledKey(job, window.Next) + jobs.DoneSuffix},
		Age:          now.Sub(window.At).Milliseconds(),
		Left:         max(window.Closes.Sub(now).Milliseconds(), 0),
		Next:         window.Next.Sub(now).Milliseconds() + 1, // rounded up, so that a timer does not fire early
		Done:         window.DoneTTL(now).Milliseconds(),
		Note:         jobs.DueNote(window.Next.Add(lateAfter), ""),
	}, nil
}
