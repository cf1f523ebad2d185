package historytest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Clock is what a test knows of the wall clock that the times of a history are by: that of the leader. The zero Clock is that of the
// test, which is never set.
type Clock struct {
	mu      sync.Mutex
	changes []change
}

// change is a moment after which the clock was ahead by another duration.
type change struct {
	from, to time.Time // between these two
	ahead    time.Duration
	process  bool // another process leads since then; otherwise its clock was set
}

func (c *Clock) String() string {
	var b strings.Builder
	for _, now := range c.changes {
		fmt.Fprintf(&b, "\nfrom %s to %s: ahead by %v, another process: %v", clock(now.from), clock(now.to), now.ahead, now.process)
	}
	return b.String()
}

// Set records that the clock was set at some time since from.
func (c *Clock) Set(from time.Time, ahead time.Duration) { c.change(from, ahead, false) }

// Lead records that another process leads, and has begun to at some time since from.
func (c *Clock) Lead(from time.Time, ahead time.Duration) { c.change(from, ahead, true) }

func (c *Clock) change(from time.Time, ahead time.Duration, process bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes = append(c.changes, change{from, time.Now(), ahead, process})
}

// span is how the clock may have counted the time from one moment to another.
type span struct {
	begin, end time.Duration // by how much the two times are ahead
	late       time.Duration // by how much later the first one may seem
	twoClocks  bool
}

// spans returns all possibilities for a beginning and an end that are not known exactly. All times of a hold are by the clock at its end.
// But a clock that is ahead of an earlier leader's may stand for time that has passed, so the beginning stays by the earlier one.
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
		waited := i > 0 && c.changes[i].process && c.during(i-1, sent, granted) // perhaps for the earlier leader
		for j := i; j < len(c.changes); j++ {
			if j > i {
				s.count(&c.changes[j-1], &c.changes[j])
			}
			if s.end = c.changes[j].ahead; c.during(j, ending, ended) {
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

// idleLeader is how long a process may still appear to lead after its last entry in the log. That
// time is missing from the duration of a hold, like the time without any leader.
const idleLeader = time.Second

// count goes on after a change of the clock.
func (s *span) count(last, now *change) {
	s.twoClocks = s.twoClocks || now.process
	if by := now.ahead - last.ahead; !now.process || by < 0 {
		s.begin += by
	}
	if now.process {
		s.late += now.to.Sub(now.from) + idleLeader
	}
}

// during reports whether the clock may have been as after the i-th change at some time between two moments.
func (c *Clock) during(i int, from, to time.Time) bool {
	return !c.changes[i].from.After(to.Add(margin)) && (i+1 == len(c.changes) || !c.changes[i+1].to.Before(from.Add(-margin)))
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
