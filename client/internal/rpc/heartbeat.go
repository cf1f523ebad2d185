package rpc

import (
	"time"

	"github.com/gorilla/websocket"

	"holdfast/client/internal/clock"
)

const (
	// watchEvery is how often a stream with calls in flight is checked. A server that says nothing, such as one that stands
	// still, is left after 6 to 8 s: its calls go to the next server.
	watchEvery = 2 * time.Second

	// maxQuiet is for how many such intervals a server may say nothing. It is pinged after each.
	maxQuiet = 2

	// A living connection has a sign of life in each aliveBeats intervals: a ping follows on the first quiet one. If the last sign
	// is older, the process or its machine stood still, and a router may have forgotten the connection without a word. Before
	// the next call, the server then has pongTime to answer a ping.
	aliveBeats = 3
	pongTime   = 500 * time.Millisecond

	// maxIdle is for how long a client without holds keeps a stream that it does not use.
	maxIdle = time.Minute
)

// heartbeat checks from time to time whether the server still says something.
type heartbeat struct {
	timer    *time.Timer
	relaxed  bool          // no call is in flight, and it checks less often
	quiet    int           // the number of checks since the last message
	received uint64        // stream.received at the last check
	lastID   uint64        // the newest call at that time
	checked  clock.Instant // the time of the last check
	alive    clock.Instant // a moment before the last sign of life
	used     clock.Instant // a moment after the last call
}

// revive closes the stream if the process stood still, and the server does not answer a ping.
func (s *stream) probeAfterStall() {
	now := time.Now().UnixNano() // the wall clock also goes on while the machine is suspended
	if last := s.lastCall.Swap(now); last <= now && now-last < int64(s.interval) {
		return // the next lines cost as much as the rest of the call
	}
	s.mu.Lock()
	stalled := s.err == nil && s.heartbeat.alive.Elapsed() > aliveBeats*s.interval
	s.mu.Unlock()
	if !stalled {
		return
	}
	received := s.received.Load()
	s.socket.WriteControl(websocket.PingMessage, nil, time.Now().Add(pongTime)) // an error shows as silence
	for began := time.Now(); s.received.Load() == received; time.Sleep(pongTime / 50) {
		if time.Since(began) > pongTime {
			s.close(errSilent)
			return
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heartbeat.alive = clock.Now()
	s.heartbeat.checked = s.heartbeat.alive
}

func (s *stream) startHeartbeat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heartbeat = heartbeat{relaxed: true, checked: clock.Now(), alive: clock.Now(), used: clock.Now()}
	s.heartbeat.timer = time.AfterFunc(s.interval, s.beat)
}

// watchNow lets the heartbeat check more often, because a lock request may wait for long. The caller holds mu.
func (s *stream) tightenHeartbeat() {
	if h := &s.heartbeat; h.relaxed {
		h.relaxed = false
		h.timer.Reset(min(watchEvery, s.interval))
	}
}

// beat pings the server when nothing was received since the last check, and closes the stream when it goes on saying nothing.
func (s *stream) beat() {
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		return
	}
	h := &s.heartbeat
	if received := s.received.Load(); received != h.received {
		h.quiet, h.received, h.alive = 0, received, h.checked // the process may have stood still since then
	} else {
		h.quiet++
	}
	h.checked = clock.Now()
	unused := len(s.pending) == 0 && s.lastID == h.lastID
	if !unused {
		h.lastID, h.used = s.lastID, clock.Now()
	}
	silent := h.quiet > maxQuiet || h.quiet > 1 && h.relaxed
	idle := unused && h.relaxed && (s.closeIdle || h.used.Elapsed() >= maxIdle && s.endpoint.caller.Holds.Load() == 0)
	s.draining = s.draining || idle
	if h.relaxed = len(s.pending) == 0; h.relaxed {
		h.timer.Reset(s.interval)
	} else {
		h.timer.Reset(min(watchEvery, s.interval))
	}
	ping := h.quiet > 0
	s.mu.Unlock()
	switch {
	case silent:
		s.close(errSilent)
	case idle:
		s.close(errClosed)
	case ping:
		s.socket.WriteControl(websocket.PingMessage, nil, time.Now().Add(time.Second))
	}
}
