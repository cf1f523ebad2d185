package verify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast"
)

// Rule identifies a kind of violation.
type Rule string

const (
	SecondOwner Rule = "second_owner" // conflicting owners held a key, or took too many permits
	VersionFell Rule = "version_fell" // a version decreased, or was given to two owners
	Overtaken   Rule = "overtaken"    // a request was granted before an earlier waiter
)

// Finding describes one violation of a rule.
type Finding struct {
	Rule    Rule      `json:"rule"`
	Key     string    `json:"key"`
	Event   uint64    `json:"event,omitempty"` // ID of the event that reveals it
	Time    time.Time `json:"time,omitzero"`   // time of that event
	Message string    `json:"message"`
}

// Reason explains why part of a recording could not be checked.
type Reason string

const (
	Gap             Reason = "gap"        // the service or the client reported missing events
	Missing         Reason = "missing"    // event IDs are not consecutive
	OneOwner        Reason = "one_owner"  // the recording may cover only one owner
	Repeated        Reason = "repeated"   // events are duplicated or out of order
	Truncated       Reason = "cut"        // a file starts in the middle of an event
	Unreadable      Reason = "unreadable" // some lines are not events
	Forgotten       Reason = "forgotten"  // too many keys were in use to track them all
	Passed          Reason = "passed"     // a request overtook an earlier one, possibly legitimately
	Clocks          Reason = "clocks"     // timestamps contradict the versions
	NoOrder         Reason = "no_order"   // it is not known which grants came before the end of a hold
	ApparentOverlap Reason = "seeming"    // conflicting holds overlap by their timestamps, which is not proof
)

// Unchecked describes a part of the recording that could not be checked, and counts how often its
// Reason occurred.
type Unchecked struct {
	Reason  Reason `json:"reason"`
	Count   int    `json:"count,omitempty"`
	Message string `json:"message"`
}

// Report is the result of a check, as printed by holdfast verify.
type Report struct {
	OK        bool        `json:"ok"`            // the recording shows no violation
	Events    int         `json:"events"`        // number of events, or of holds in a history
	From      time.Time   `json:"from,omitzero"` // time of the first event
	To        time.Time   `json:"to,omitzero"`   // time of the last event
	Findings  []Finding   `json:"findings"`
	More      int         `json:"more,omitempty"` // findings omitted after the first maxFindings
	Unchecked []Unchecked `json:"unseen"`

	// Incomplete means that there were no events, or that most of them had to be skipped.
	Incomplete bool `json:"incomplete,omitempty"`
}

const maxFindings = 100

func (r *Report) addFinding(rule Rule, e *holdfast.Event, format string, args ...any) {
	if len(r.Findings) == maxFindings {
		r.More++
		return
	}
	r.Findings = append(r.Findings, Finding{Rule: rule, Key: e.Key, Event: e.ID, Time: e.Time, Message: fmt.Sprintf(format, args...)})
}

// addUnchecked adds reason to the report if count is positive.
func (r *Report) addUnchecked(reason Reason, count int, format string, args ...any) {
	if count > 0 {
		r.Unchecked = append(r.Unchecked, Unchecked{reason, count, fmt.Sprintf(format, args...)})
	}
}

// cases counts the occurrences of something that could not be checked. It remembers the first one,
// so that the reader of the report can look it up.
type cases struct {
	count int
	key   string
	at    time.Time
}

func (c *cases) add(key string, at time.Time) {
	if c.count == 0 {
		c.key, c.at = key, at
	}
	c.count++
}

func (c *cases) example() string {
	return fmt.Sprintf("for example on %q at %s", c.key, formatTime(c.at))
}

// OrderInDoubt reports whether a grant passed a waiting request, and the recording does not show
// whether that was correct.
func (r *Report) OrderInDoubt() bool {
	return slices.ContainsFunc(r.Unchecked, func(u Unchecked) bool { return u.Reason == Passed })
}

// formatTime formats a time in the local time zone, for messages.
func formatTime(at time.Time) string {
	if at.IsZero() {
		return "an unknown time"
	}
	return at.Local().Format("2006-01-02 15:04:05.000")
}

// Text returns the name of r with spaces instead of underscores.
func (r Rule) Text() string { return strings.ReplaceAll(string(r), "_", " ") }
