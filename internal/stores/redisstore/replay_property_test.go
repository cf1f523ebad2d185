package redisstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// TestNoReplayEndsAHoldEarly takes random holds through one or two failovers. No hold may end
// before the deadline that its owner was told, or later than the clocks' difference allows.
func TestNoReplayEndsAHoldEarly(t *testing.T) {
	setChecks(t, needs.Cases(100, 1000))
	conn := connect(t, redistest.Start(t))
	rapid.Check(t, func(t *rapid.T) {
		store := newStore(Options{Prefix: "holdfast", Timeout: time.Minute}, conn, simulatedScripts, "here")
		c := &replayCase{simulation: newSimulation(t, store, rapid.SampledFrom([]int{2, 3, 1}).Draw(t, "servers"))}
		if rapid.Bool().Draw(t, "busy replica") {
			c.work(4)
		} else {
			c.takeShortHold()
		}
		c.loseWrites()
		if rapid.Bool().Draw(t, "second failover") {
			c.failOverTwice()
		} else {
			c.failOver(func() {})
		}
		c.awaitEnds()
	})
}

// replayCase is a simulation together with what the owners know.
type replayCase struct {
	*simulation
	holds     []*trackedHold
	inFlight  []lateReply
	tolerance time.Duration // how late a hold may end
}

type trackedHold struct {
	token holdfast.Token
	// The hold must exist before earliest, and may exist until latest. The two differ after a
	// shortening, which a replay may undo, and after a change that was not acknowledged.
	earliest, latest time.Duration
	busy             bool // the owner sends no request, usually because one is in flight
	lost             bool // a server has missed the pause, and Redis has reported lost changes
}

// lateReply is a change on the old primary whose reply arrives after the server's replay.
type lateReply struct {
	server   *simulatedServer
	hold     *trackedHold
	change   change
	deadline time.Duration
}

func draw[T any](c *replayCase, label string, from ...T) T {
	return rapid.SampledFrom(from).Draw(c.t, label)
}

const (
	ms  = time.Millisecond
	sec = time.Second
)

// work sends up to most requests, with heartbeats in between.
func (c *replayCase) work(most int) {
	for range most - rapid.IntRange(0, most).Draw(c.t, "omitted requests") {
		c.pass(draw(c, "pause", ms, 20*ms, 100*ms, 600*ms))
		c.heartbeat(draw(c, "server", c.servers...))
		c.check()
		c.request(draw(c, "server", c.servers...), false)
	}
}

// takeShortHold takes a hold that is never renewed. If the replica has no other, its lease clock
// catches up when this hold ends, which may be in the middle of the replay.
func (c *replayCase) takeShortHold() {
	s, exp := c.servers[0], draw(c, "TTL", 1500*ms, sec, 2*sec)
	h := &trackedHold{token: holdfast.Token{Key: "short"}, earliest: c.now + exp, latest: c.now + exp, busy: true}
	c.holds = append(c.holds, h)
	c.record(s, c.send(granted, h, exp))
	c.heartbeat(s)
}

// loseWrites sends requests that the replica does not receive.
func (c *replayCase) loseWrites() {
	c.replicate()
	c.work(draw(c, "lost requests", 2, 3, 6))
	for range draw(c, "in flight", 0, 0, 1, 2) {
		c.request(draw(c, "server", c.servers...), true)
	}
}

// request takes a new hold, or changes the TTL of one that exists.
func (c *replayCase) request(s *simulatedServer, inFlight bool) {
	c.pass(ms)
	live := slices.DeleteFunc(slices.Clone(c.holds), func(h *trackedHold) bool { return h.earliest <= c.now || h.busy || h.lost })
	kind, h := granted, &trackedHold{token: holdfast.Token{Key: fmt.Sprint("key", len(c.holds))}}
	if len(live) > 0 {
		kind = draw(c, "kind", updated, granted, extended, regranted)
	}
	if kind == granted {
		c.holds = append(c.holds, h)
	} else {
		slices.Reverse(live) // rapid prefers the first elements, and new holds are the interesting ones
		h = draw(c, "hold", live...)
	}
	exp := draw(c, "TTL", 30*sec, 10*sec, 5*time.Minute, 3*sec, sec, 300*ms)
	c.logf("%s: %s is %v for %v; in flight: %v", s.id, h.token.Key, kind, exp, inFlight)
	made := c.send(kind, h, exp)
	s.newest = max(s.newest, made.hold.Version)
	deadline := c.now + exp
	h.latest = max(h.latest, deadline)
	if kind == updated {
		s.newest = max(s.newest, made.update.number)
		h.earliest = min(h.earliest, deadline)
	}
	if inFlight {
		h.busy = true
		c.inFlight = append(c.inFlight, lateReply{s, h, made, deadline})
		return
	}
	h.earliest = max(h.earliest, deadline)
	c.record(s, made)
}

// send runs a request in Redis, and returns the change that the store has logged.
func (c *replayCase) send(kind changeKind, h *trackedHold, exp time.Duration) change {
	ctx, s := c.t.Context(), c.store
	s.changes.current = nil
	var err error
	switch kind {
	case extended:
		_, err = s.Extend(ctx, holdfast.ExtendRequest{UID: "owner", Tokens: []holdfast.Token{h.token}, Exp: exp})
	case updated:
		_, err = servicetest.Update(ctx, s, []storeapi.Update{{UID: "owner", Token: h.token, Exp: exp}})
	default:
		_, err = s.Lock(ctx, holdfast.LockRequest{UID: "owner", Keys: holdfast.Keys(h.token.Key), Exp: exp})
	}
	if err != nil || len(s.changes.current) != 1 {
		c.t.Fatalf("got the changes %+v and %v, want one change", s.changes.current, err)
	}
	made := s.changes.current[0]
	h.token = made.token()
	return made
}

func (c *replayCase) record(s *simulatedServer, made change) {
	now := c.now.Microseconds()
	made.requestedAt = now
	if !s.log.add(now, now, made) {
		c.t.Fatalf("%s has not logged %+v", s.id, made)
	}
}

// beginFailover promotes the replica, and lets a random server reach it first.
func (c *replayCase) beginFailover(punctual []*simulatedServer) {
	c.pass(draw(c, "outage", ms, 500*ms, 2*sec))
	difference := draw(c, "difference", 5*sec, time.Minute, -5*sec, 0, 50*ms, sec, -50*ms, -time.Minute)
	// A difference counts again in the next failover; see leaseClock.observe.
	c.tolerance = 2*c.tolerance + difference.Abs()
	c.promote(c.offset + difference)
	first := draw(c, "first", punctual...)
	if c.leaseScript() != first.lease.script {
		// The replica has missed the previous failover, so its lease clock resumes where it stopped.
		c.tolerance += c.now - c.replicatedAt
	}
	c.replaceLease(first)
	c.continueReplay(first)
}

// failOver takes the servers through a failover in a random order. It calls atRest at each point at
// which the manual promises that a replica can stop without harm to a second failover.
func (c *replayCase) failOver(atRest func()) {
	punctual, late := c.servers, []*simulatedServer(nil)
	if len(c.servers) > 1 && draw(c, "late server", false, false, true) {
		punctual, late = c.servers[1:], c.servers[:1]
	}
	c.beginFailover(punctual)
	c.replayAll(punctual, atRest)

	// The steps that follow the pause can come in any order.
	for c.postponer != nil || len(c.inFlight) > 0 || len(late) > 0 {
		c.pass(draw(c, "pause", ms, 50*ms))
		switch draw(c, "step", "postpone", "late reply", "late server", "heartbeat") {
		case "postpone":
			c.postpone()
		case "late reply":
			c.deliverLateReply()
		case "late server":
			if len(late) > 0 && c.replayTooLate(late[0]) {
				late = nil
			}
		default:
			c.heartbeat(draw(c, "server", punctual...))
		}
		if len(c.inFlight) == 0 && len(late) == 0 {
			atRest()
			c.check()
		}
	}
	c.work(3)
}

// replayAll lets the servers take turns until the term is open.
func (c *replayCase) replayAll(servers []*simulatedServer, afterStep func()) {
	for open := false; !open; {
		afterStep()
		pauses := []time.Duration{400 * ms, 100 * ms, ms}
		unfinished := slices.DeleteFunc(slices.Clone(servers), c.hasReplayed)
		s := draw(c, "server", servers...)
		if len(unfinished) == 0 {
			pauses = []time.Duration{sec, 300 * ms}
		} else if c.hasReplayed(s) { // s asks whether the term is open, and another server continues
			c.continueReplay(s)
			s = draw(c, "server", unfinished...)
		}
		c.pass(draw(c, "pause", pauses...))
		state, _ := c.continueReplay(s)
		open = state.state == "open"
	}
}

// replayTooLate continues the replay of a server that has missed the pause, and reports whether it
// has finished. A hold that Redis then reports as lost may have ended.
func (c *replayCase) replayTooLate(s *simulatedServer) bool {
	state, batch := c.continueReplay(s)
	for _, h := range c.holds {
		sent := slices.ContainsFunc(batch, func(sent change) bool { return sent.token() == h.token })
		h.lost = h.lost || sent && state.lost > 0
	}
	return c.hasReplayed(s)
}

// deliverLateReply corresponds to Store.recordOrReplay.
func (c *replayCase) deliverLateReply() {
	if len(c.inFlight) == 0 || !c.hasReplayed(c.inFlight[0].server) {
		return
	}
	r := c.inFlight[0]
	c.inFlight = c.inFlight[1:]
	r.change.repliedAt = c.now.Microseconds()
	r.hold.latest = max(r.hold.latest, c.now+r.change.hold.Exp)
	if c.runTerm(r.server, "late", []change{r.change}).lost == 0 {
		r.hold.earliest = max(r.hold.earliest, r.deadline)
		r.hold.busy = false
		c.record(r.server, r.change)
	}
}

// failOverTwice promotes a second replica, whose last write is from before, during or after the
// first failover.
func (c *replayCase) failOverTwice() {
	stopsAfter := draw(c, "steps replicated", 100, 0, 1, 2, 4, 6, 8, 10, 12, 16)
	replicated := 0
	replicate := func() {
		if replicated < stopsAfter {
			replicated++
			c.replicate()
		}
	}
	c.failOver(replicate)
	if replicated < stopsAfter {
		c.loseWrites()
	}
	c.failOver(func() {})
}

// check fails the test if a hold has ended early or lasts too long.
func (c *replayCase) check() {
	var keys []string
	for _, h := range c.holds {
		keys = append(keys, h.token.Key)
	}
	free := map[string]bool{}
	for f := c.run(c.store.scripts.free, keys...); len(f.rest) > 0; {
		free[f.text()] = true
	}
	for _, h := range c.holds {
		if key := h.token.Key; free[key] && c.now < h.earliest && !h.lost {
			c.t.Fatalf("%s is free at %v, want it held until %v", key, c.now, h.earliest)
		}
	}
}

// awaitEnds checks each hold just before its earliest end, and just after its latest one.
func (c *replayCase) awaitEnds() {
	const drift = 50 * ms // see leaseClock.estimate
	var times []time.Duration
	for _, h := range c.holds {
		times = append(times, h.earliest-2*ms, h.latest+c.tolerance+drift)
	}
	slices.Sort(times)
	for _, at := range times {
		c.pass(max(0, at-c.now))
		c.heartbeat(c.servers[0])
		c.check()
		for _, h := range c.holds {
			if key := h.token.Key; c.now > h.latest+c.tolerance+drift && c.do("TYPE", "{holdfast}:k:"+key) != "none" {
				c.t.Fatalf("%s is held at %v, want it to end by %v and a tolerance of %v", key, c.now, h.latest, c.tolerance)
			}
		}
	}
}
