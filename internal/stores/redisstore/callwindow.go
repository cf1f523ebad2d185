package redisstore

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/locks/history"
	"holdfast/internal/platform/timing"
)

// A script may reach Redis late: after a pause of Redis, or after a network failure. It would then act for a client that already
// has its answer, or for a dead server. So a script that changes holds does nothing unless the clock of Redis is between two
// times (lua/in_time.lua), and the server reports an unknown outcome only after the second time.

const (
	// promptRun is how late a script may begin after it was sent, in addition to two round trips. If it arrives later, the server
	// sends it again, with all the remaining time of the call. So the scripts of a dead server hardly ever run.
	promptRun = 100 * time.Millisecond

	// clockMargin is the largest change of the clock of Redis that does not affect scripts.
	clockMargin = 100 * time.Millisecond
)

// redisClock estimates the clock of Redis (TIME). All times are in µs.
type redisClock struct {
	mu        sync.Mutex
	known     bool
	low, high int64 // bounds of TIME minus the time since the store was opened
	at        int64 // the time of the bounds, since the store was opened
}

// learn records that TIME was `clock` at a moment between sent and received.
func (c *redisClock) learn(clock, sent, received int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	low, high := clock-received, clock-sent
	if before, after := c.bounds(received); c.known && low <= after && before <= high {
		low, high = max(low, before), min(high, after)
	} // otherwise the clock was changed, or belongs to another machine
	c.known, c.low, c.high, c.at = true, low, high, received
}

// bounds returns low and high at a later time: two clocks drift apart by less than one part in 1,000. The caller must hold c.mu.
func (c *redisClock) bounds(now int64) (low, high int64) {
	drift := max(0, now-c.at) / 1000
	return c.low - drift, c.high + drift
}

// window is the time in which the scripts of a call may run. Calls that begin within a short time share a window: a timer for
// each would cost as much as the rest of the call.
type window struct {
	ctx     context.Context // ends when the calls have taken Options.Timeout
	begun   time.Time
	ends    time.Time     // of ctx
	refresh time.Duration // how long further calls may share it

	from, to string // times of Redis in µs, in the format of the scripts
}

// window returns the window for a call that begins now. It ends after Options.Timeout, or up to an eighth earlier.
func (s *Store) window() *window {
	w := s.sharedWindow.Load()
	if w == nil || time.Since(w.begun) > w.refresh {
		now := time.Now()
		// The ctx ends only with its deadline: no call knows whether it is the last one.
		ctx, cancel := context.WithDeadline(context.Background(), now.Add(s.options.Timeout))
		context.AfterFunc(ctx, cancel)
		w = &window{ctx: ctx, begun: now, ends: now.Add(s.options.Timeout), refresh: min(s.options.Timeout/8, promptRun)}
		s.setTimes(w, now, false)
		s.sharedWindow.Store(w)
	}
	return w
}

// setTimes sets the times of a window for a script that is sent from now on. Only if it is sent again, it may run up to the end of
// the call.
func (s *Store) setTimes(w *window, now time.Time, again bool) {
	c := &s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.known { // the answer of the first script has the time
		w.from, w.to = "0", "0"
		return
	}
	low, high := c.bounds(s.micros(w.ends))
	to := low + s.micros(w.ends) - clockMargin.Microseconds()
	if !again {
		to = min(to, high+s.micros(now.Add(w.refresh+promptRun))+2*(high-low))
	}
	w.from, w.to = strconv.FormatInt(low+s.micros(now)-clockMargin.Microseconds(), 10), strconv.FormatInt(to, 10)
}

// micros converts a time of this server to µs since the store was opened.
func (s *Store) micros(at time.Time) int64 { return at.Sub(s.start).Microseconds() }

// learnClock records the time of Redis in the answer to a script that was sent at `sent`.
func (s *Store) learnClock(clock int64, sent time.Time) {
	s.clock.learn(clock, s.micros(sent), s.micros(time.Now()))
}

// timeAt returns the earliest and the latest possible time of Redis at a time of this server, in µs.
func (s *Store) timeAt(at time.Time) (earliest, latest int64) {
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	return s.clock.low + s.micros(at), s.clock.high + s.micros(at)
}

// redisTime returns the time of Redis, in ms since 1970. Until it is known, redisTime returns the time of this server.
func (s *Store) redisTime() int64 { return s.historyClock().Time() }

// historyClock returns the time of Redis for the history: all servers then have the same times.
func (s *Store) historyClock() history.Timestamp {
	now := time.Now()
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	m := history.Timestamp{Monotonic: now.Sub(s.start).Milliseconds()}
	if s.clock.known {
		m.Offset = (s.clock.low + s.clock.high) / 2000
	} else {
		m.Offset = now.UnixMilli() - m.Monotonic
	}
	return m
}

// again returns the window for another attempt after a script has arrived outside of its window: too late, or too early because
// the clock was changed. It returns nil if the call has no time left.
func (s *Store) again(w *window, answer []rueidis.RedisMessage, sent time.Time) *window {
	f := fields{answer[1:]}
	s.learnClock(f.number(), sent)
	s.sharedWindow.CompareAndSwap(w, nil)
	now := time.Now()
	if w.ends.Sub(now) <= clockMargin { // see setTimes
		return nil
	}
	next := *w
	s.setTimes(&next, now, true)
	return &next
}

// awaitEnd waits until scripts can no longer run in a window.
func (s *Store) awaitEnd(w *window) {
	at, err := strconv.ParseInt(w.to, 10, 64)
	if err != nil || at == 0 {
		return
	}
	s.clock.mu.Lock()
	low, _ := s.clock.bounds(s.micros(w.ends))
	s.clock.mu.Unlock()
	left := time.Duration(at-low-s.micros(time.Now()))*time.Microsecond + clockMargin
	timing.Sleep(w.ctx, left)
}
