package rejections

import (
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/platform/logs"
)

// A denial is a lock operation or login that fails because of its credentials. Anyone on the network
// can cause one, and so can a typing mistake, so denials are kept apart from the other rejections.
// They are reported as a lockout only if they keep coming.
const (
	// minAttempts is the number of denied attempts that make a lockout.
	minAttempts = 3

	// attemptLength is the time within which denials count as one attempt. One command can send
	// several requests.
	attemptLength = 3 * time.Second

	// maxPause is the longest time between two denials of one lockout. It allows for a cron job
	// that runs every five minutes.
	maxPause = 6 * time.Minute

	// A lockout ends when the next denial is overdue by lockoutLinger, judging by the longest pause
	// so far. It therefore ends soon after busy clients are fixed, but outlasts a cron job's pauses.
	lockoutLinger = time.Minute
)

// Denial describes a request that failed because of its credentials. It contains no text that the
// client has chosen, because that text might be an access token.
type Denial struct {
	Code      holdfast.Code // CodeUnauthenticated or CodeForbidden
	Operation string        // the name of the route or the Redis command
	Address   string        // the client's address
	Caller    string        // the name of the caller's entry in the auth file, or "" if unknown
}

// Lockout is a series of denials with the same code that still continues.
type Lockout struct {
	Last     Denial
	Count    uint64        // number of denials in the series
	Duration time.Duration // time from the first denial to the last
}

// denials tracks the latest series of denials with one code.
type denials struct {
	mu           sync.Mutex
	series       Lockout
	first, last  time.Time
	attempts     int
	attemptBegan time.Time
	longestPause time.Duration

	// Each log line has its own throttle, so that the first denial does not suppress the warning.
	noted, warned logs.Throttle
}

func newDenials() *denials {
	return &denials{noted: logs.Throttle{Interval: logInterval}, warned: logs.Throttle{Interval: logInterval}}
}

// add adds a denial, and returns the size of its series and whether the series is a lockout.
func (d *denials) add(denial Denial) (count uint64, lockedOut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if now.Sub(d.last) > maxPause {
		d.series, d.first, d.last, d.attempts, d.longestPause = Lockout{}, now, now, 0, 0
	}
	if now.Sub(d.attemptBegan) >= attemptLength {
		d.attempts++
		d.attemptBegan = now
	}
	d.longestPause = max(d.longestPause, now.Sub(d.last))
	d.last = now
	d.series = Lockout{Last: denial, Count: d.series.Count + 1, Duration: now.Sub(d.first)}
	return d.series.Count, d.attempts >= minAttempts
}

// lockout returns the current series, and whether it is a lockout that has not ended.
func (d *denials) lockout() (Lockout, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.series, d.attempts >= minAttempts && time.Since(d.last) <= min(d.longestPause+lockoutLinger, maxPause)
}

// RecordDenial records a denied lock operation or login, and logs it unless a similar one was logged
// recently. Callers must not record other requests: the web UI and "holdfast status" are denied some
// reads in normal use.
func (r *Recorder) RecordDenial(denial Denial) {
	if r == nil {
		return
	}
	d := r.unauthenticated
	if denial.Code == holdfast.CodeForbidden {
		d = r.forbidden
	}
	count, lockedOut := d.add(denial)
	attrs := func() []any {
		return []any{"reason", string(denial.Code), "operation", denial.Operation, "address", denial.Address, "name", denial.Caller, "total", count}
	}
	switch {
	case lockedOut && d.warned.Allow():
		r.log.Warn("clients are locked out", attrs()...)
	case !lockedOut && d.noted.Allow():
		r.log.Info("a client was denied access", attrs()...)
	}
}

// Lockouts returns the current lockouts, at most one for each error code.
func (r *Recorder) Lockouts() []Lockout {
	var current []Lockout
	for _, d := range []*denials{r.unauthenticated, r.forbidden} {
		if lockout, continues := d.lockout(); continues {
			current = append(current, lockout)
		}
	}
	return current
}
