package redisstore

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// Over several failovers in a row, to clocks that are ahead and behind, a hold never expires early.
func TestHoldsSurviveFailoversToOtherClocks(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	first := redistest.Start(t)
	ahead, behind := redistest.StartReplica(t, first, 3*time.Second), redistest.StartReplica(t, first, -2*time.Second)
	proxy := redistest.NewProxy(t, first)
	s, other := openOver(t, proxy.URL()), openOver(t, proxy.URL())
	const exp = 2500 * time.Millisecond
	for _, step := range []struct {
		name              string
		from, to, another *redistest.Server
		// The late field is the difference between the two clocks. A hold always ends late by that
		// much if the new clock is behind. If the new clock is ahead, the hold ends late only when
		// both stores happen to postpone it; see lua/postpone.lua.
		late time.Duration
	}{
		{"ahead", first, ahead, behind, 3 * time.Second},
		{"behind", ahead, behind, first, 5 * time.Second},
		{"ahead of that", behind, ahead, first, 5 * time.Second},
		{"back", ahead, first, behind, 3 * time.Second},
	} {
		long := lock(t, s, "a", "long", time.Minute)
		granted := time.Now()
		lock(t, s, "a", "x", exp)
		redistest.Failover(t, step.from, step.to, step.another)
		proxy.To(step.to)
		proxy.Cut()
		redistest.Eventually(t, "both stores are ready", func() bool { return s.Ready(t.Context()) == nil && other.Ready(t.Context()) == nil })
		ready := time.Since(granted)
		var next holdfast.Grant
		redistest.Eventually(t, "the hold has ended", func() bool {
			var err error
			next, err = other.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute})
			return err == nil
		})
		if lasted := time.Since(granted); lasted < exp {
			t.Errorf("%s: a hold of %v was granted to another owner after %v", step.name, exp, lasted)
		} else if lasted > exp+step.late+5*time.Second {
			t.Errorf("%s: a hold of %v lasted %v, want %v at most", step.name, exp, lasted, exp+step.late+5*time.Second)
		}
		if next.Tokens[0].Version <= long.Version {
			t.Errorf("%s: version %d, want more than %d", step.name, next.Tokens[0].Version, long.Version)
		}
		t.Logf("%s: ready after %v; %s", step.name, ready, step.to.Do("GET", "{holdfast}:lease"))
		unlock(t, other, "b", next.Tokens[0])
		unlock(t, s, "a", long)
		redistest.Eventually(t, "the lease clock is that of Redis again", func() bool {
			return strings.Fields(step.to.Do("GET", "{holdfast}:lease"))[1] == "0"
		})
	}
}

// After a failover, the name in a plain URL leads to the new primary. The old primary, now a replica, closes no connection.
func TestPlainURLFindsNewPrimary(t *testing.T) {
	t.Parallel()
	first := redistest.Start(t)
	second := redistest.StartReplica(t, first, 0)
	proxy := redistest.NewProxy(t, first)
	s := openQuick(t, proxy.URL())
	lock(t, s, "a", "x", time.Minute)
	redistest.Failover(t, first, second)
	redistest.Eventually(t, "the store is not ready", func() bool { return s.Ready(t.Context()) != nil })
	proxy.To(second)
	redistest.Eventually(t, "all connections lead to the new primary", func() bool {
		for range 30 {
			if _, err := s.Get(t.Context(), "x"); err != nil {
				return false
			}
		}
		return s.Ready(t.Context()) == nil
	})
	held := lock(t, s, "a", "y", time.Minute)
	reply := startWaiting(t, s, "b", "y")
	unlock(t, s, "a", held)
	wantGrant(t, "b is granted", reply) // the subscription has also moved
}

// While Redis is stalled, a call waits for its whole timeout. A reply that arrives too late does
// not break the connection, which other calls share.
func TestRedisStalls(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	server := redistest.Start(t)
	s, err := openStore(t.Context(), Options{URL: server.URL(), Timeout: 6 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	locks := func(name string, pause time.Duration) (failed int) {
		server.Pause()
		answers := make(chan error)
		for i := range 8 {
			go func() {
				_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(name + strconv.Itoa(i)), Exp: time.Minute})
				answers <- err
			}()
		}
		time.Sleep(pause)
		server.Resume()
		for range 8 {
			if <-answers != nil {
				failed++
			}
		}
		return failed
	}
	lock(t, s, "a", "x", time.Minute)
	if failed := locks("short", 4*time.Second); failed > 0 {
		t.Errorf("%d of 8 locks failed when Redis stalled for 4s with a timeout of %v", failed, s.options.Timeout)
	}
	// connections returns the IDs of the connections that are at least 3 s old. The server also opens some to follow the URL.
	connections := func() (ids []string) {
		for line := range strings.Lines(server.Do("CLIENT", "LIST")) {
			_, age, _ := strings.Cut(line, " age=")
			if n, _ := strconv.Atoi(strings.Fields(age)[0]); n >= 3 {
				ids = append(ids, strings.Fields(line)[0])
			}
		}
		slices.Sort(ids) // Redis lists connections in no fixed order
		return ids
	}
	before := connections()
	locks("long", 7*time.Second)
	lock(t, s, "a", "y", time.Minute)
	if after := connections(); len(before) < 2 || !slices.Equal(after, before) {
		t.Errorf("connections after a stall: %v, want those from before, %v", after, before)
	}
}

// A dead connection must be replaced, although it was not closed.
func TestDeadConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	proxy := redistest.NewProxy(t, redistest.Start(t))
	s := openWithTimeout(t, proxy.URL(), 2*time.Second)
	lock(t, s, "a", "x", time.Minute)
	proxy.Silence()
	began := time.Now()
	redistest.Eventually(t, "a lock is answered", func() bool {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("y"), Exp: time.Minute})
		return err == nil
	})
	t.Logf("after %v", time.Since(began))
}

// After a failover, a server may be connected to a replica for a moment, and the replica's data may
// be stale. The replica must reject every call, even one whose script writes nothing.
func TestReplicaIsNotRead(t *testing.T) {
	primary := redistest.Start(t)
	s := bare(t, primary, "here")
	lock(t, s, "a", "x", time.Minute)
	position := s.enqueue(t, "b", "x", "1")
	usageOf(t, s, "x") // moves the hold into the index, so that a later scan has nothing to write
	old := withoutBackground(t, redistest.StartReplica(t, primary, 0), clocked, "here")
	old.CountPrefixes([]string{"x"})
	token := holdfast.Token{Key: "free", Version: 1}
	for name, call := range map[string]func() error{
		"check":              func() error { _, err := old.Check(t.Context(), []string{"x"}); return err },
		"get":                func() error { _, err := old.Get(t.Context(), "x"); return err },
		"list":               func() error { _, err := old.List(t.Context(), holdfast.ListRequest{}); return err },
		"count":              func() error { _, err := old.Count(t.Context()); return err },
		"prefix usage":       func() error { _, err := old.PrefixUsage(t.Context()); return err },
		"force a free key":   func() error { _, err := old.Force(t.Context(), holdfast.ForceRequest{Key: "free"}); return err },
		"the server's queue": func() error { _, err := old.waiters.positions(t.Context()); return err },
		"a slice":            func() error { _, err := old.run(t.Context(), old.scripts.slice, "x", "held", "0"); return err },
		"claim":              func() error { _, err := old.run(t.Context(), old.scripts.claim, position, "here", "1"); return err },
		"leave": func() error {
			_, err := old.run(t.Context(), old.scripts.leave, position, "here", "2", "gone")
			return err
		},
		"a batch": func() error {
			_, err := old.run(t.Context(), old.scripts.batch, "", "u", "a", "free", "1", "")
			return err
		},
		"a lock that waits": func() error {
			_, err := runLock(old, []string{"b", "60000", "", "here 1 60000", "", "x", "x"})
			return err
		},
		"a lock of a held key": func() error {
			_, err := old.Lock(t.Context(), holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("x"), Exp: time.Minute})
			return err
		},
		"an unlock of a free key": func() error {
			_, err := old.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{token}})
			return err
		},
		"an unlock with an old token": func() error {
			_, err := old.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{{Key: "x", Version: 1}}})
			return err
		},
		"an unlock of two free keys": func() error {
			_, err := old.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{token, {Key: "too", Version: 1}}})
			return err
		},
	} {
		err := call()
		if e, ok := errors.AsType[*holdfast.Error](err); !ok || !strings.Contains(e.Message, "replica") || e.OutcomeUnknown {
			t.Errorf("%s: got %v, want a refusal because of the replica", name, err)
		}
	}
}
