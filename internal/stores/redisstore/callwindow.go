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

// A script can reach Redis late, after Redis has stalled or the network has failed. By then the
// client may have received an error, or the server that sent the script may have died. Such a
// script must no longer take effect.
//
// Every script that changes holds therefore carries a window, which is a range of Redis time.
// Outside its window, the script does nothing (lua/in_time.lua). The server reports an unknown
// outcome only after the window has closed.

const (
	// maxStartDelay keeps the window of a first attempt short, so that a script almost never takes
	// effect after its server has died. Once the script is sent, Redis must start it within
	// maxStartDelay plus two round trips. A script that starts later does nothing. The server then
	// resends the script with a window that lasts until the call's deadline.
	maxStartDelay = 100 * time.Millisecond

	// clockMargin is a safety margin at both ends of a script's time window. The Redis clock can
	// jump by this much, in either direction, and the window check still gives the right result.
	clockMargin = 100 * time.Millisecond
)

// redisClock estimates the Redis clock, as reported by TIME. All times are in µs.
type redisClock struct {
	mu    sync.Mutex
	known bool
	// The offset between the clocks is Redis time minus local time (see Store.micros). It is known
	// to lie between low and high.
	low, high int64
	at        int64 // when the bounds were computed; see Store.micros
}

// observe updates the estimate with a new reading of the Redis clock. Redis took the reading at
// some moment between the local times sentAt and receivedAt.
//
// A reading that agrees with the previous bounds narrows them. A reading that disagrees means that
// the clock has been set, or that Redis has moved to another machine. In that case observe discards
// the previous bounds.
func (c *redisClock) observe(reading, sentAt, receivedAt int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	low, high := reading-receivedAt, reading-sentAt
	if before, after := c.bounds(receivedAt); c.known && low <= after && before <= high {
		low, high = max(low, before), min(high, after)
	}
	c.known, c.low, c.high, c.at = true, low, high, receivedAt
}

// bounds returns the bounds on the clock offset that are valid at the given local time. The two
// clocks drift apart, so it widens c.low and c.high by 0.1% of the time since they were computed.
// The actual drift is assumed to be smaller. The caller must hold c.mu.
func (c *redisClock) bounds(now int64) (low, high int64) {
	drift := max(0, now-c.at) / 1000
	return c.low - drift, c.high + drift
}

// window is the period in which the scripts of a call may run. Calls that start at about the same
// time share one window, and with it one timer. Creating a timer for each call would cost as much
// as the rest of the call.
type window struct {
	ctx       context.Context // done after Options.Timeout
	start     time.Time
	deadline  time.Time     // deadline of ctx
	sharedFor time.Duration // how long new calls may join the window

	from, to string // limits in Redis time (µs), formatted as script arguments
}

// window returns the time window for a call that starts now. If a window was created very recently,
// the call joins it, which shortens the call's timeout by at most one eighth. Otherwise the call
// gets a new window, which lasts for Options.Timeout.
func (s *Store) window() *window {
	w := s.sharedWindow.Load()
	if w == nil || time.Since(w.start) > w.sharedFor {
		now := time.Now()
		// Let ctx run until its deadline instead of canceling it early. Several calls share the
		// window, and none of them knows whether it is the last to use ctx.
		ctx, cancel := context.WithDeadline(context.Background(), now.Add(s.options.Timeout))
		context.AfterFunc(ctx, cancel)
		w = &window{ctx: ctx, start: now, deadline: now.Add(s.options.Timeout), sharedFor: min(s.options.Timeout/8, maxStartDelay)}
		s.setTimes(w, now, false)
		s.sharedWindow.Store(w)
	}
	return w
}

// setTimes computes the range of Redis time in which a script may start, and stores it in w.from
// and w.to. The now argument is the earliest local time at which the script will be sent.
//
// For a first attempt, the range ends about maxStartDelay after the script is sent. For a retry, it
// lasts until the call's deadline.
func (s *Store) setTimes(w *window, now time.Time, retry bool) {
	c := &s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	// If this server has not read the Redis clock yet, it cannot compute a window. Send an empty
	// one. Redis then rejects the script as late, and includes its current time in the reply.
	if !c.known {
		w.from, w.to = "0", "0"
		return
	}
	low, high := c.bounds(s.micros(w.deadline))
	to := low + s.micros(w.deadline) - clockMargin.Microseconds()
	if !retry {
		to = min(to, high+s.micros(now.Add(w.sharedFor+maxStartDelay))+2*(high-low))
	}
	w.from, w.to = strconv.FormatInt(low+s.micros(now)-clockMargin.Microseconds(), 10), strconv.FormatInt(to, 10)
}

// micros converts a local time to µs since the store was opened.
func (s *Store) micros(at time.Time) int64 { return at.Sub(s.start).Microseconds() }

// observeClock records the Redis time from a reply that has just arrived. sentAt is when the script
// was sent.
func (s *Store) observeClock(clock int64, sentAt time.Time) {
	s.clock.observe(clock, s.micros(sentAt), s.micros(time.Now()))
}

// timeAt converts a local time to the earliest and latest possible Redis time, in µs.
func (s *Store) timeAt(local time.Time) (earliest, latest int64) {
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	return s.clock.low + s.micros(local), s.clock.high + s.micros(local)
}

// redisTime returns the estimated Redis time in Unix milliseconds, or the local time if there is no
// estimate yet.
func (s *Store) redisTime() int64 { return s.historyClock().Time() }

// historyClock is the clock for the history. It follows Redis so that all servers report the same
// timestamps.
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

// retryWindow returns a new window for resending a script that Redis rejected as being outside w.
// That happens if the script arrived late, or if the Redis clock was set. retryWindow returns nil
// if the call has no time left.
func (s *Store) retryWindow(w *window, reply []rueidis.RedisMessage, sent time.Time) *window {
	f := fields{reply[1:]}
	s.observeClock(f.number(), sent)
	s.sharedWindow.CompareAndSwap(w, nil)
	now := time.Now()
	// Give up if no more than clockMargin remains. A window ends clockMargin before the call's
	// deadline (see setTimes), so the new window would already be closed.
	if w.deadline.Sub(now) <= clockMargin {
		return nil
	}
	next := *w
	s.setTimes(&next, now, true)
	return &next
}

// awaitEnd blocks until w has closed, so that none of its scripts can still take effect.
func (s *Store) awaitEnd(w *window) {
	at, err := strconv.ParseInt(w.to, 10, 64)
	if err != nil || at == 0 {
		return
	}
	s.clock.mu.Lock()
	low, _ := s.clock.bounds(s.micros(w.deadline))
	s.clock.mu.Unlock()
	left := time.Duration(at-low-s.micros(time.Now()))*time.Microsecond + clockMargin
	timing.Sleep(w.ctx, left)
}
