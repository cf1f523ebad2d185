package redisstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// restart makes Redis forget its scripts, as a restart or a failover does, and sets the clock of bare stores.
func restart(server *redistest.Server, at int) {
	server.Do("SCRIPT", "FLUSH")
	server.Do("SET", "{holdfast}:clock", fmt.Sprint(at))
}

// beat runs a heartbeat.
func (s *Store) beat(t *testing.T) {
	t.Helper()
	if _, err := s.tickAll(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// startClock makes a script of the store advance the lease clock.
func (s *Store) startClock(t *testing.T, server *redistest.Server) {
	t.Helper()
	server.Do("DEL", "{holdfast}:lease")
	s.beat(t)
}

func heldKeys(t *testing.T, s *Store, uid string) string {
	t.Helper()
	page, err := s.List(t.Context(), holdfast.ListRequest{UID: uid})
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, k := range page.Locks {
		keys = append(keys, k.Key)
	}
	return strings.Join(keys, " ")
}

// All servers and Redis were down for 20 s. The deadlines of earlier holds are postponed, since Redis may have another clock.
// Later holds end on time, although there is a hold of an hour.
func TestDowntimeIsNotAddedToLaterHolds(t *testing.T) {
	server := redistest.Start(t)
	before := bare(t, server, "before")
	before.startClock(t, server)
	lock(t, before, "a", "long", time.Hour)
	lock(t, before, "a", "short", 15*time.Second)
	for i := range 1500 { // more than one script can postpone
		lock(t, before, "many", fmt.Sprint("k", i), time.Hour)
	}

	restart(server, 1020)
	s := withoutBackground(t, server, clocked, "after")
	s.lease.missing = time.Now().Add(-othersFirst) // there are no other servers
	s.beat(t)
	for s.postponed.script != "" { // a slow machine
		s.beat(t)
	}
	lock(t, s, "b", "new", time.Second)
	for _, step := range []struct {
		at   int
		a, b string
	}{
		{1020, "long short", "new"},
		{1022, "long short", ""},
		{1034, "long short", ""},
		{1036, "long", ""},
		{1000 + 3600 + 19, "long", ""},
		{1000 + 3600 + 21, "", ""},
	} {
		server.Do("SET", "{holdfast}:clock", fmt.Sprint(step.at))
		s.beat(t)
		if a, b := heldKeys(t, s, "a"), heldKeys(t, s, "b"); a != step.a || b != step.b {
			t.Errorf("at %d: a holds %q and b holds %q, want %q and %q", step.at, a, b, step.a, step.b)
		}
	}
	if count, err := s.Count(t.Context()); err != nil || count.Holds != 0 {
		t.Errorf("in the end: got %+v, %v, want no hold", count, err)
	}
}

// Redis restarts again before a server has replaced the script of the lease clock, on a machine whose clock is behind.
func TestSecondRestartEndsNoHoldEarly(t *testing.T) {
	server := redistest.Start(t)
	before := bare(t, server, "before")
	before.startClock(t, server)
	lock(t, before, "a", "x", 15*time.Second)
	restart(server, 900)
	s := withoutBackground(t, server, clocked, "after")
	s.beat(t)
	restart(server, 1020)
	s.lease.missing = time.Now().Add(-othersFirst)
	for range 3 {
		s.beat(t)
	}
	server.Do("SET", "{holdfast}:clock", "1034")
	s.beat(t)
	if got := heldKeys(t, s, "a"); got != "x" {
		t.Errorf("a holds %q after 14 s of 15, want x", got)
	}
}

// A small difference between two clocks is not corrected, since it makes no hold end early.
func TestSmallDifferenceOfClocksStays(t *testing.T) {
	server := redistest.Start(t)
	before := bare(t, server, "before")
	before.startClock(t, server)
	lock(t, before, "a", "x", time.Minute)
	server.Do("SCRIPT", "FLUSH")
	server.Do("SET", "{holdfast}:clock", "1000.05")
	s := withoutBackground(t, server, clocked, "after")
	s.lease.missing = time.Now().Add(-othersFirst)
	for range 3 {
		s.beat(t)
	}
	if got := server.Do("GET", "{holdfast}:lease"); strings.Fields(got)[1] != "50000" {
		t.Errorf("lease clock: got %s, want it 50,000 µs behind", got)
	}
}

// A server that starts during an outage does not know its duration. It must wait for a server that has seen the lease clock
// before.
func TestNewServerLeavesClockToOthers(t *testing.T) {
	server := redistest.Start(t)
	old, started := bare(t, server, "old"), bare(t, server, "new")
	old.startClock(t, server)
	lock(t, old, "a", "x", time.Hour)
	restart(server, 1006)
	old.lease.seen = old.lease.seen.Add(-6 * time.Second) // 6 s have passed
	started.beat(t)
	if got := server.Do("GET", "{holdfast}:lease"); !strings.HasSuffix(got, old.lease.script) {
		t.Fatalf("the new server has replaced the script of the lease clock: %s", got)
	}
	old.beat(t)
	started.beat(t)
	if behind := strings.Fields(server.Do("GET", "{holdfast}:lease"))[1]; len(behind) > 5 { // µs
		t.Errorf("the lease clock is %s µs behind, want at most the difference of two clocks", behind)
	}
	if started.lease.script != old.lease.script {
		t.Errorf("the new server follows the clock of %q, want %q", started.lease.script, old.lease.script)
	}
}

// If Redis restarts again while holds are postponed, no hold may end early.
func TestRestartWhileHoldsArePostponed(t *testing.T) {
	server := redistest.Start(t)
	before := bare(t, server, "before")
	before.startClock(t, server)
	lock(t, before, "a", "x", 15*time.Second)
	restart(server, 1020)
	s := withoutBackground(t, server, clocked, "after")
	s.lease.missing = time.Now().Add(-othersFirst)
	if err := s.advanceLease(t.Context()); err != nil {
		t.Fatal(err)
	}
	restart(server, 1020)
	if err := s.postponeHolds(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := server.Do("GET", "{holdfast}:lease"); strings.Fields(got)[1] == "0" {
		t.Errorf("the lease clock was set in another process of Redis: %s", got)
	}
	for range 3 {
		s.beat(t)
	}
	server.Do("SET", "{holdfast}:clock", "1034")
	s.beat(t)
	if got := heldKeys(t, s, "a"); got != "x" {
		t.Errorf("a holds %q after 14 s of 15, want x", got)
	}
}

// An owner has sent the same request three times. After a restart of Redis, all three grants are
// revoked. The hold must end with the last revocation.
func TestPostponedHoldEndsWithItsLastAnswer(t *testing.T) {
	server := redistest.Start(t)
	s := bare(t, server, "before")
	s.startClock(t, server)
	for range 2 {
		lock(t, s, "a", "x", time.Hour)
	}
	token := lock(t, s, "a", "x", time.Hour)
	restart(server, 1020)
	s.lease.missing = time.Now().Add(-othersFirst)
	for s.beat(t); s.postponed.script != ""; {
		s.beat(t)
	}
	for given := 1; given <= 3; given++ {
		if _, err := s.Revoke(t.Context(), "a", []holdfast.Token{token}); err != nil {
			t.Fatal(err)
		}
		if left := len(holders(t, s, "x")); left == 0 != (given == 3) {
			t.Errorf("after %d of 3 answers were given up, %d hold x", given, left)
		}
	}
}

// The server dies that had to postpone the holds.
func TestOtherServerPostponesHolds(t *testing.T) {
	server := redistest.Start(t)
	before := bare(t, server, "before")
	before.startClock(t, server)
	lock(t, before, "a", "x", time.Hour)
	restart(server, 1020)
	dies, s := withoutBackground(t, server, clocked, "dies"), withoutBackground(t, server, clocked, "after")
	dies.lease.missing = time.Now().Add(-othersFirst)
	if err := dies.advanceLease(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.beat(t)
	s.lagCheckedAt = s.lagCheckedAt.Add(-2 * takeOverPostponement)
	for s.beat(t); s.postponed.script != ""; {
		s.beat(t)
	}
	if got := server.Do("GET", "{holdfast}:lease"); strings.Fields(got)[1] != "0" {
		t.Errorf("the lease clock stays behind: %s", got)
	}
}
