package historytest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Clock models the leader's wall clock, which provides the timestamps in the history. The zero
// value matches the test's own clock and is never adjusted.
type Clock struct {
	mu      sync.Mutex
	changes []change
}

// change records that the leader's clock got a new offset from the test's clock.
type change struct {
	from, to time.Time // the change happened within this interval
	ahead    time.Duration
	process  bool // whether the cause was a leader change, not a clock adjustment
}

func (c *Clock) String() string {
	var b strings.Builder
	for _, now := range c.changes {
		fmt.Fprintf(&b, "\nfrom %s to %s: ahead by %v, another process: %v", clock(now.from), clock(now.to), now.ahead, now.process)
	}
	return b.String()
}

// Set records that the leader's clock was adjusted, and is now ahead of the test's clock by offset.
// The adjustment happened at some point between the given time and this call.
func (c *Clock) Set(earliest time.Time, offset time.Duration) { c.change(earliest, offset, false) }

// Lead records that a new process became the leader, and that its clock is ahead of the test's
// clock by offset. The leader change happened at some point between the given time and this call.
func (c *Clock) Lead(earliest time.Time, offset time.Duration) { c.change(earliest, offset, true) }

func (c *Clock) change(from time.Time, ahead time.Duration, process bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes = append(c.changes, change{from, time.Now(), ahead, process})
}

// span describes how far the timestamps of a hold's history entry may differ from the test's clock.
// The timestamps come from the leader's clock, which the test shifts. The test knows only roughly
// when each shift happened, so a hold can have several possible spans.
type span struct {
	begin, end time.Duration // offsets of the recorded start and end
	// The recorded start may be later than the begin offset suggests, by up to this much.
	late      time.Duration
	twoClocks bool
}

// spans returns all possible offsets of a hold's recorded start and end from the test's clock. The
// hold started in the interval [sent, granted], and ended in the interval [ending, ended].
//
// Normally the server converts all timestamps of a hold to the clock that was current when the hold
// ended. The exception is a new leader whose clock is ahead of its predecessor's. To the server,
// such a jump looks like time that really passed. The start of the hold therefore keeps the offset
// of the earlier leader.
func (c *Clock) spans(sent, granted, ending, ended time.Time) (spans []span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.changes) == 0 {
		return []span{{}, {twoClocks: true}}
	}
	for i := range c.changes {
		if !c.during(i, sent, granted) {
			continue
		}
		s := span{begin: c.changes[i].ahead}
		// waited is true if the request may have been queued under the previous leader.
		waited := i > 0 && c.changes[i].process && c.during(i-1, sent, granted)
		for j := i; j < len(c.changes); j++ {
			if j > i {
				s.count(&c.changes[j-1], &c.changes[j])
			}
			s.end = c.changes[j].ahead
			if c.during(j, ending, ended) {
				spans = append(spans, s)
				if waited && !s.twoClocks {
					s := s
					s.twoClocks = true
					spans = append(spans, s)
				}
			}
		}
	}
	return spans
}

// idleLeader is how long a process may still appear to be the leader after writing its last log
// entry. If a hold lasts across a leader change, its recorded duration may be too short. The error
// is at most idleLeader plus the time without any leader.
const idleLeader = time.Second

// count updates s for a hold that lasted across a clock change. The argument current is that
// change, and previous is the change before it.
func (s *span) count(previous, current *change) {
	s.twoClocks = s.twoClocks || current.process
	if by := current.ahead - previous.ahead; !current.process || by < 0 {
		s.begin += by
	}
	if current.process {
		s.late += current.to.Sub(current.from) + idleLeader
	}
}

// during reports whether the i-th change may have been in effect at some time between start and
// end.
func (c *Clock) during(i int, start, end time.Time) bool {
	return !c.changes[i].from.After(end.Add(margin)) && (i+1 == len(c.changes) || !c.changes[i+1].to.Before(start.Add(-margin)))
}

func (h *hold) compareTimes(c *Clock, from, until time.Time, twoClocks bool) string {
	spans := c.spans(h.sent, h.granted, h.ending, h.ended)
	began := slices.DeleteFunc(spans, func(s span) bool {
		return s.twoClocks != twoClocks || !between(from.Add(-s.begin), h.sent, h.granted.Add(s.late))
	})
	if len(began) == 0 {
		return "another beginning"
	}
	if !slices.ContainsFunc(began, func(s span) bool { return between(until.Add(-s.end), h.ending, h.ended) }) {
		return "another end time"
	}
	return ""
}

func between(at, from, to time.Time) bool {
	return !at.Before(from.Add(-margin)) && !at.After(to.Add(margin))
}
