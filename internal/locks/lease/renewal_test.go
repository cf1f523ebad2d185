package lease

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

func TestRenewedSince(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		before := time.Now()
		time.Sleep(time.Second)
		inherited := &holdfast.Hold{Key: "old", UID: "a", Version: 1, Exp: time.Minute}
		c := NewLeader(func(key, _ string) *holdfast.Hold {
			if key == "old" {
				return inherited
			}
			return nil
		})
		c.Apply(time.Now(), granted("x", "a", 2, time.Minute))
		time.Sleep(time.Second)
		now := time.Now()
		check := func(key string, moment time.Time, want bool) {
			t.Helper()
			if got := c.RenewedSince(key, "a", time.Minute, moment); got != want {
				t.Errorf("%s: %v", key, got)
			}
		}
		check("old", before, false) // only the leader has changed since
		check("old", now, false)
		check("x", now, false)
		check("free", before, false)
		time.Sleep(time.Second)
		for _, key := range []string{"old", "x"} {
			version := uint64(len(key)%2 + 1)
			c.Apply(time.Now(), extended(key, "a", version, time.Minute))
			c.Deliver("a", []holdfast.Token{{Key: key, Version: version}})
			check(key, now, true)
			check(key, time.Now(), false)
		}
		check("old", before, true)
	})
}
