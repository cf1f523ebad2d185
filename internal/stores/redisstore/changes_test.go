package redisstore

import (
	"slices"
	"testing"
	"time"

	"holdfast"
)

// addOne logs a change of key with the given request and reply times, and reports whether the log
// accepted it.
func (c *changeLog) addOne(kind changeKind, key string, version uint64, asked, answered int64) bool {
	return c.add(asked, answered, change{kind: kind, requestedAt: asked, hold: holdfast.Hold{Key: key, Version: version}})
}

// The new primary has the grant of b, so it also has every change that was acknowledged before b
// was requested. The end of a was acknowledged later, and may be missing.
func TestChangesSinceVersion(t *testing.T) {
	var c changeLog
	c.addOne(granted, "old", 1, 10, 20)
	c.addOne(granted, "a", 2, 30, 40)
	c.addOne(ended, "a", 2, 45, 55)
	c.addOne(granted, "b", 3, 50, 60)
	c.addOne(extended, "old", 1, 70, 80)
	c.addOne(granted, "c", 4, 90, 100)
	var keys []string
	for _, change := range c.toReplay(3, 110) {
		keys = append(keys, change.kind.String()+" "+change.hold.Key)
	}
	if want := []string{"ended a", "granted b", "extended old", "granted c"}; !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
	if c.addOne(granted, "d", 5, 105, 120) {
		t.Error("a change was accepted that is not among those to repeat")
	}
	if !c.addOne(granted, "e", 6, 115, 120) {
		t.Error("a change in the next term was refused")
	}
}

func TestOldChangesAreForgotten(t *testing.T) {
	var c changeLog
	for i := range int64(3) {
		c.addOne(granted, string(rune('a'+i)), 1, i*2*grantRetention.Microseconds()+1, i*2*grantRetention.Microseconds()+1)
	}
	if lost := c.toReplay(0, 1); len(lost) != 2 || lost[0].hold.Key != "b" {
		t.Errorf("got %+v, want b and c", lost)
	}
}

// beatUntil records one heartbeat per second between the times from and to, which are in seconds.
func (c *changeLog) beatUntil(from, to int64) {
	for second := from; second <= to; second++ {
		c.expire(heartbeat{sent: second * 1e6, clock: 1000 + second})
	}
}

func describe(all []change) []string {
	var words []string
	for _, change := range all {
		words = append(words, change.kind.String()+" "+change.hold.Key)
	}
	return words
}

// A grant and its end may go through different servers, so the end must be remembered for longer.
func TestEndsAreRememberedLongerThanGrants(t *testing.T) {
	for seconds, want := range map[int64][]string{
		9:  {"ended b", "granted a", "extended c"},
		11: {"ended b", "extended c"},
		29: {"ended b", "extended c"},
		31: nil,
	} {
		var c changeLog
		c.addOne(granted, "a", 1, 1, 2)
		c.addOne(ended, "b", 2, 3, 4)
		c.addOne(extended, "c", 3, 5, 6)
		c.beatUntil(1, seconds)
		// The time for which Redis is unreachable does not count.
		if got := describe(c.toReplay(0, time.Hour.Microseconds())); !slices.Equal(got, want) {
			t.Errorf("after %d s: got %q, want %q", seconds, got, want)
		}
	}
}

// On a busy server, an end outlasts the grants that were made at the same time.
func TestEndsOutlastGrantsUnderLoad(t *testing.T) {
	var c changeLog
	c.addOne(granted, "old", 1, 1, 1)
	c.addOne(ended, "old", 1, 1, 1)
	for range maxChanges + maxChanges/4 {
		c.addOne(granted, "new", 2, 2, 2)
		c.addOne(ended, "new", 2, 2, 2)
	}
	got := describe(c.toReplay(0, 3))
	if slices.Contains(got, "granted old") || !slices.Contains(got, "ended old") {
		t.Error("want the end of the old hold to be remembered, and its grant forgotten")
	}
}

// A replay writes the changes again, so a second failover can lose them again.
func TestReplayedChangesDoNotAgeAtOnce(t *testing.T) {
	var c changeLog
	c.addOne(granted, "a", 1, 1, 2)
	c.toReplay(0, 60e6)
	c.beatUntil(61, 65)
	if got := describe(c.toReplay(0, 66e6)); !slices.Equal(got, []string{"granted a"}) {
		t.Errorf("got %q, want the grant", got)
	}
}

func TestIdleServerFreesItsChanges(t *testing.T) {
	var c changeLog
	for range 2 * maxChanges {
		c.addOne(granted, "a", 1, 1, 2)
		c.addOne(extended, "a", 1, 1, 2)
	}
	c.beatUntil(1, 40)
	if room := cap(c.current) + cap(c.previous) + cap(c.older); room > 0 {
		t.Errorf("after 40 s there is room for %d changes, want none", room)
	}
	if len(c.heartbeats) > maxHeartbeats {
		t.Errorf("%d heartbeats are remembered, want at most %d", len(c.heartbeats), maxHeartbeats)
	}
}

// A Redis that has a heartbeat has all earlier changes, so they are not replayed.
func TestChangesBeforeReplicatedHeartbeatAreNotReplayed(t *testing.T) {
	var c changeLog
	c.addOne(extended, "before", 1, 1, 2)
	c.beatUntil(1, 1)
	c.addOne(extended, "after", 1, 1.5e6, 1.5e6)
	c.beatUntil(2, 2)
	for clock, want := range map[int64][]string{
		999:  {"extended before", "extended after"},
		1001: {"extended after"},
		1002: nil,
	} {
		c.foundHeartbeat(clock)
		if got := describe(c.toReplay(0, 3e6)); !slices.Equal(got, want) {
			t.Errorf("heartbeat at %d: got %q, want %q", clock, got, want)
		}
	}
}
