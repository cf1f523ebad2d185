package redisstore

import (
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// Versions must stay below 2^53 to be exact as JSON numbers. Once the counter in Redis reaches that
// limit, new locks are rejected. Owners keep their existing holds.
func TestVersionsEnd(t *testing.T) {
	server := redistest.Start(t)
	s := openQuick(t, server.URL())
	held := lock(t, s, "a", "held", time.Minute)
	startWaiting(t, s, "b", "held")
	server.Do("SET", "{holdfast}:last", strconv.Itoa(holdfast.VersionEnd-2))
	if token := lock(t, s, "c", "last", time.Minute); token.Version != holdfast.VersionEnd-1 {
		t.Errorf("the last version is %d, want %d", token.Version, holdfast.VersionEnd-1)
	}
	for _, last := range []int{holdfast.VersionEnd - 1, holdfast.VersionEnd, holdfast.VersionEnd + 1, 2 * holdfast.VersionEnd} {
		server.Do("SET", "{holdfast}:last", strconv.Itoa(last))
		for name, req := range map[string]holdfast.LockRequest{
			"one key":      {UID: "d", Keys: holdfast.Keys("x")},
			"several keys": {UID: "d", Keys: holdfast.Keys("x", "y")},
			"a held key":   {UID: "d", Keys: holdfast.Keys("held"), Wait: time.Minute},
		} {
			if grant, err := s.Lock(t.Context(), req); holdfast.ErrorCode(err) != holdfast.CodeUnavailable || outcomeUnknown(err) {
				t.Errorf("%s, after version %d: got %v, %v, want unavailable", name, last, grant, err)
			}
		}
		reply := must(t, s, s.scripts.batch, "", "l", "d", "x", "60000", "")
		if n, _ := reply[0].AsInt64(); n != -1 {
			t.Errorf("in a batch, after version %d: got %d, want no fast path", last, n)
		}
		if again := lock(t, s, "a", "held", time.Minute); again != held {
			t.Errorf("a locks its key again: got %v, want %v", again, held)
		}
	}
	unlock(t, s, "a", held)
	if isHeld, err := s.Check(t.Context(), []string{"held"}); isHeld || err != nil {
		t.Errorf("held is locked: %v, %v, want it free until there are versions", isHeld, err)
	}
	server.Do("DEL", "{holdfast}:last")
	lock(t, s, "c", "other", time.Minute)
}

// Redis is rolled back to an earlier state, as when a backup is restored. Versions must still
// increase.
func TestVersionsGrowAfterRedisWasSetBack(t *testing.T) {
	t.Parallel()
	for name, ahead := range map[string]time.Duration{"by the clock": 0, "ahead of the clock": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t)
			s := openQuick(t, server.URL())
			if ahead > 0 {
				server.Do("SET", "{holdfast}:last", strconv.FormatInt(time.Now().Add(ahead).UnixMicro(), 10))
			}
			lock(t, s, "a", "x", time.Minute)
			server.Do("SAVE")
			newest := holdfast.Token{}
			for _, key := range []string{"1", "2", "3", "4"} {
				newest = lock(t, s, "a", key, time.Minute)
			}
			server.Kill()
			server.Start()
			redistest.Eventually(t, "the server has raised the counter", func() bool {
				last, err := strconv.ParseUint(server.Do("GET", "{holdfast}:last"), 10, 64)
				return err == nil && (ahead == 0 || last >= newest.Version) && s.Ready(t.Context()) == nil
			})
			if token := lockEventually(t, s, "b", "y"); token.Version <= newest.Version {
				t.Errorf("after version %d, b got %d", newest.Version, token.Version)
			}
			if server.Do("EXISTS", "{holdfast}:k:4") != "1" {
				t.Error("the server has not restored the hold on 4")
			}
		})
	}
}
