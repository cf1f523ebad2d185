package servicetest

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"holdfast"
)

// Rule 9 under races: a client disconnects at the moment of its grant. Afterwards, either the
// client has received the grant, or the grant has been revoked completely. Each case repeats its
// race many times.
var races = []testCase{
	{"a client that disconnects at the moment of its grant holds nothing", disconnectAtGrant},
	{"an undelivered upgrade leaves the shared hold as it was", disconnectAtUpgrade},
	{"an undelivered upgrade leaves no shared hold that its owner has unlocked", unlockDuringUpgrade},
	{"what was held before an undelivered grant stays held", disconnectAtPartlyHeld},
	{"if the client of one of two identical requests disconnects, the other one gets the grant", oneOfTwoAtGrant},
	{"an owner that disconnects and asks again for a part holds only that part", disconnectAndAskForPart},
	{"an owner that disconnects while it also waits for a part holds only that part", disconnectAndWaitForPart},
	{"a wait that expires at the moment of the grant gives all keys or none", waitExpiresAtGrant},
	{"a hold that expires at the moment of its unlock ends once", expiresAtUnlock},
	{"a force at the moment of an unlock leaves one holder", forcedAtUnlock},
}

const (
	raceTime = 400 * time.Millisecond // how long each case repeats its race
	minRaces = 40                     // each race runs at least this many times, even if that exceeds raceTime
	maxRaces = 2000                   // each race runs at most this many times, even if raceTime has not passed
)

// race repeatedly runs two functions concurrently. After each run, it adjusts the head start of the
// first function, so that the two take effect at nearly the same time.
type race struct {
	count int
	begin time.Time
	ahead time.Duration // how much earlier the first function starts than the second; may be negative
	step  time.Duration
	won   bool // whether the first function won the last run
}

// more reports whether to run the race once more.
func (m *race) more() bool {
	if m.count == 0 {
		m.begin = time.Now()
	}
	m.count++
	return m.count <= minRaces || m.count <= maxRaces && time.Since(m.begin) < raceTime
}

// run calls both functions, and returns when both have returned.
func (m *race) run(first, second func()) {
	var both sync.WaitGroup
	ready := make(chan struct{})
	start := func(delay time.Duration, do func()) {
		<-ready
		for begin := time.Now(); time.Since(begin) < delay; {
			runtime.Gosched()
		}
		do()
	}
	both.Go(func() { start(-m.ahead, first) })
	both.Go(func() { start(m.ahead, second) })
	close(ready)
	both.Wait()
}

// adjust changes the head start after a run. The step size shrinks whenever the winner changes, and
// grows while the winner stays the same.
func (m *race) adjust(firstWon bool) {
	switch {
	case m.step == 0:
		m.step = 100 * time.Microsecond
	case firstWon != m.won:
		m.step = max(m.step/2, time.Microsecond)
	default:
		m.step = min(m.step*3/2, 10*time.Millisecond)
	}
	m.won = firstWon
	if firstWon {
		m.ahead -= m.step
	} else {
		m.ahead += m.step
	}
}

// unlockWhileDisconnecting unlocks the keys of uid while the client of w disconnects, and reports
// whether w returned a grant.
//
// Half of the runs perform the unlock and the disconnect one directly after the other. An
// in-process service has no time to react in between. The other half perform them concurrently,
// which is a better race for a service behind a network connection.
func (m *race) unlockWhileDisconnecting(w *call, uid string, keys ...string) bool {
	w.c.t.Helper()
	tokens := w.c.newest(uid, keys...)
	var released []string
	var err error
	unlock := func() { released, err = w.c.tryUnlockTokens(uid, tokens...) }
	disconnect := func() { w.cancel(errDisconnected) }
	raced := false
	switch m.count % 4 {
	case 0:
		disconnect()
		unlock()
	case 1:
		unlock()
		disconnect()
	default:
		m.run(unlock, disconnect)
		raced = true
	}
	w.c.must(err, "%s unlocks %q", uid, keys)
	equal(w.c, "unlocked by "+uid, released, keys)
	_, err = w.result()
	if err != nil && !errors.Is(err, errDisconnected) {
		w.c.t.Fatalf("the request of %s, which disconnected, got %v", w.uid, err)
	}
	if raced {
		m.adjust(err == nil)
	}
	return err == nil
}

func disconnectAtGrant(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x")
		b := c.waits("b", "x", "y")
		d := c.start("d", "x", "y")
		if m.unlockWhileDisconnecting(b, "a", "x") {
			c.heldBy("x", "b")
			c.heldBy("y", "b")
			c.unlock("b", "x", "y")
		}
		d.granted() // if b held anything, d would not be granted
		c.unlock("d", "x", "y")
	}
}

func disconnectAtUpgrade(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x shared")
		c.lock("b", "x shared 9")
		shared := c.token("b", "x")
		b := c.exp(time.Hour).waits("b", "x", "y")
		if m.unlockWhileDisconnecting(b, "a", "x") {
			c.heldBy("x", "b")
			c.unlock("b", "x", "y")
			continue
		}
		c.eventually("b holds x as before", func() bool {
			lock := c.get("x")
			return len(lock.Waiters) == 0 && len(lock.Holders) == 1 &&
				lock.Holders[0].Mode == holdfast.Shared && lock.Holders[0].Limit == 9 && lock.Holders[0].Version == shared.Version
		})
		if left := c.holder("x", "b").Exp; left > time.Minute {
			c.t.Fatalf("%v are left of the shared hold, which was locked for a minute", left)
		}
		c.free("y")
		equal(c, "unlocked with the shared hold's token", c.unlockTokens("b", shared), []string{"x"})
	}
}

func unlockDuringUpgrade(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x shared")
		c.lock("b", "x shared")
		a, shared := c.token("a", "x"), c.token("b", "x")
		b := c.waits("b", "x")
		var err error
		m.run(
			func() {
				if _, err = c.tryUnlockTokens("a", a); err == nil {
					_, err = c.tryUnlockTokens("b", shared)
				}
			},
			func() { b.cancel(errDisconnected) },
		)
		c.must(err, "a and b unlock")
		_, err = b.result()
		if err == nil {
			c.unlock("b", "x")
		}
		m.adjust(err == nil)
		c.eventually("x is free", func() bool { return len(c.holders("x")) == 0 })
	}
}

func disconnectAtPartlyHeld(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x")
		c.lock("b", "y")
		before := c.token("b", "y")
		b := c.waits("b", "y", "x")
		if m.unlockWhileDisconnecting(b, "a", "x") {
			c.heldBy("x", "b")
			c.unlock("b", "x")
		} else {
			c.eventually("b does not hold x", func() bool { return len(c.holders("x")) == 0 })
		}
		c.queue("x")
		equal(c, "unlocked with the token from before", c.unlockTokens("b", before), []string{"y"})
	}
}

func oneOfTwoAtGrant(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x")
		b1 := c.waits("b", "x")
		b2 := c.resend(b1)
		d := c.start("d", "x")
		stays, goes := b1, b2
		if m.count/4%2 == 0 {
			stays, goes = b2, b1
		}
		delivered := m.unlockWhileDisconnecting(goes, "a", "x")
		grant := stays.granted()
		if delivered {
			equal(c, "tokens of the identical request", goes.grant.Tokens, grant.Tokens)
		}
		c.heldBy("x", "b")
		d.stillWaits()
		c.unlock("b", "x")
		d.granted()
		c.unlock("d", "x")
	}
}

func disconnectAndAskForPart(c *fixture) {
	disconnectForPart(c, func() *call { return c.start("b", "x") })
}

func disconnectAndWaitForPart(c *fixture) {
	disconnectForPart(c, func() *call { return c.waits("b", "x") })
}

// disconnectForPart disconnects a request of b for x and y at the moment of its grant. A second
// request of b, for x alone, must be granted either way.
func disconnectForPart(c *fixture, ask func() *call) {
	var m race
	for m.more() {
		c.lock("a", "x")
		b := c.waits("b", "y", "x")
		part := ask()
		delivered := m.unlockWhileDisconnecting(b, "a", "x")
		part.granted()
		c.heldBy("x", "b")
		if !delivered {
			c.eventually("b does not hold y", func() bool { return len(c.holders("y")) == 0 })
		}
		c.queue("y")
		c.unlock("b", "x")
		if delivered {
			c.unlock("b", "y")
		}
	}
}

func waitExpiresAtGrant(c *fixture) {
	var m race
	for m.more() {
		c.lock("a", "x")
		const wait = 3 * time.Millisecond
		b := c.wait(wait).start("b", "x", "y")
		token := c.token("a", "x")
		var err error
		m.run(
			func() { <-time.After(wait - time.Millisecond); _, err = c.tryUnlockTokens("a", token) },
			func() { <-b.done },
		)
		c.must(err, "a unlocks")
		_, err = b.result()
		switch {
		case err == nil:
			c.heldBy("x", "b")
			c.heldBy("y", "b")
			c.unlock("b", "x", "y")
		case holdfast.ErrorCode(err) != holdfast.CodeLocked:
			c.t.Fatalf("b waited for %v: %v", wait, err)
		}
		m.adjust(err == nil)
		c.free("x", "y")
	}
}

func expiresAtUnlock(c *fixture) {
	for i := range minRaces {
		const exp = 4 * time.Millisecond
		c.exp(exp).lock("a", "x")
		b := c.start("b", "x")
		d := c.start("d", "x")
		<-time.After(exp - time.Millisecond + time.Duration(i)*50*time.Microsecond)
		if got := c.unlockTokens("a", c.token("a", "x")); len(got) > 1 {
			c.t.Fatalf("one token released %v", got)
		}
		first, second := b, d
		select {
		case <-b.done:
		case <-d.done:
			first, second = d, b
		case <-time.After(timeout):
			c.t.Fatal("no waiter was granted")
		}
		first.granted()
		second.stillWaits()
		c.unlock(first.uid, "x")
		second.granted()
		c.unlock(second.uid, "x")
	}
}

func forcedAtUnlock(c *fixture) {
	for i := range minRaces {
		uid := fmt.Sprint("a", i)
		c.lock(uid, "x")
		first := c.waits("b", "x")
		second := c.waits("d", "x")
		token := c.token(uid, "x")
		// Whichever of the unlock and the force runs first releases a's hold, and b is granted the
		// key. If the unlock runs first, the force then releases b's hold.
		c.concurrently(2, func(j int) error {
			if j == i%2 {
				_, err := c.tryUnlockTokens(uid, token)
				return err
			}
			ctx, cancel := c.callContext()
			defer cancel()
			_, err := c.service().Force(ctx, holdfast.ForceRequest{Key: c.name("x")})
			return err
		})
		first.granted()
		switch held := c.holders("x"); {
		case len(held) == 1 && held[0] == "b":
			second.stillWaits()
			c.unlock("b", "x")
			second.granted()
		case len(held) == 1 && held[0] == "d":
			second.granted()
		default:
			c.t.Fatalf("after one unlock and one force, x is held by %v", held)
		}
		c.unlock("d", "x")
	}
}
