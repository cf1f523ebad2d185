package verify

import (
	"fmt"
	"strings"
	"time"

	"holdfast"
)

// Rule is a rule that a record can show to be broken.
type Rule string

const (
	SecondOwner Rule = "second_owner" // owners that exclude each other held a key at the same time, or too many shared it
	VersionFell Rule = "version_fell" // a grant had an older version than one before it, or the same as that of another owner
	Overtaken   Rule = "overtaken"    // a request was granted before one that was ahead of it in the queue
)

// Finding is a moment at which a rule was broken.
type Finding struct {
	Rule    Rule      `json:"rule"`
	Key     string    `json:"key"`
	Event   uint64    `json:"event,omitempty"` // the ID of the event that shows it
	Time    time.Time `json:"time,omitzero"`   // of that event
	Message string    `json:"message"`
}

// Reason is a reason why a part of the record could not be checked.
type Reason string

const (
	Gap             Reason = "gap"        // the service or the client says that events are missing
	Missing         Reason = "missing"    // IDs are missing
	OneOwner        Reason = "one_owner"  // the record may have the events of one owner only
	Repeated        Reason = "repeated"   // events are there twice, or not in order
	Truncated       Reason = "cut"        // a file begins in the middle of an event
	Unreadable      Reason = "unreadable" // lines are not events
	Forgotten       Reason = "forgotten"  // there were too many keys in use
	Passed          Reason = "passed"     // a request was granted before an earlier one, perhaps rightly
	Clocks          Reason = "clocks"     // times contradict the versions
	NoOrder         Reason = "no_order"   // the end of a hold is known by a clock only
	ApparentOverlap Reason = "seeming"    // by a clock only, there was a second owner
)

// Unseen says how often something could not be checked for a reason.
type Unseen struct {
	Reason  Reason `json:"reason"`
	Count   int    `json:"count,omitempty"`
	Message string `json:"message"`
}

type Report struct {
	OK       bool      `json:"ok"`            // no rule was broken, as far as the record shows
	Events   int       `json:"events"`        // the number of events, or of holds in a history
	From     time.Time `json:"from,omitzero"` // the first event
	To       time.Time `json:"to,omitzero"`   // the last event
	Findings []Finding `json:"findings"`
	More     int       `json:"more,omitempty"` // findings in addition to the first maxFindings
	Unseen   []Unseen  `json:"unseen"`

	// Incomplete means that there were no events, or that most of them were left out.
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

// unseen adds a reason, unless it did not occur.
func (r *Report) unseen(reason Reason, count int, format string, args ...any) {
	if count > 0 {
		r.Unseen = append(r.Unseen, Unseen{reason, count, fmt.Sprintf(format, args...)})
	}
}

// clock formats a moment in a message, in local time.
func formatTime(at time.Time) string {
	if at.IsZero() {
		return "an unknown time"
	}
	return at.Local().Format("2006-01-02 15:04:05.000")
}

func (r Rule) Text() string { return strings.ReplaceAll(string(r), "_", " ") }
