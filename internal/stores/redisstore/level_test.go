package redisstore

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

// earlierLease returns a lease script that ignores the level, like that of servers up to 1.3.
func earlierLease() string {
	return newScripts(editing(scriptEdit{"lease", "local level = tonumber(call('GET', P .. 'level') or 0)", "local level = 0"})).lease
}

// letEarlierServerLoadLease puts the lease script of an earlier server in charge, and returns its SHA-1.
func letEarlierServerLoadLease(t *testing.T, server *redistest.Server) string {
	t.Helper()
	sha := server.Do("SCRIPT", "LOAD", earlierLease())
	replaced := server.Do("GET", "{holdfast}:lease")
	server.Do("EVALSHA", sha, "2", "{holdfast}:", "{holdfast}:events", sha, replaced[max(0, len(replaced)-len(sha)):], "0")
	return sha
}

// wantEarlierServersLockedOut checks that a server up to 1.3 can neither run the lease script that is
// in charge, nor its own.
func wantEarlierServersLockedOut(t *testing.T, server *redistest.Server) {
	t.Helper()
	state := strings.Fields(server.Do("GET", "{holdfast}:lease2"))
	if len(state) != 4 {
		t.Fatalf("got the lease clock %q, want four fields", state)
	}
	for _, sha := range []string{state[3], server.Do("SCRIPT", "LOAD", earlierLease())} {
		reply, err := server.Try("EVALSHA", sha, "2", "{holdfast}:", "{holdfast}:events", sha)
		if text := fmt.Sprint(reply, err); !strings.Contains(text, "NEWLEVEL") && !strings.Contains(text, "WRONGTYPE") {
			t.Errorf("an earlier server's call of the lease script: got %s, want an error", text)
		}
	}
}

func TestScriptsHaveTheKnownLevel(t *testing.T) {
	if want := fmt.Sprintf("\nlocal LEVEL = %d\n", knownLevel); !strings.Contains(defaultScripts().lease, want) {
		t.Errorf("head.lua lacks the line %q", want)
	}
}

func TestLevelStaysWithoutWeights(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	takePermits(t, s, "a", 1)
	if got := server.Do("EXISTS", "{holdfast}:level", "{holdfast}:lease2"); got != "0" {
		t.Errorf("got %s keys that servers up to 1.3 do not know, want none", got)
	}
}

func TestEveryServerLogsTheFirstWeightOnce(t *testing.T) {
	t.Parallel()
	const line = `msg="earlier versions of holdfast cannot read the state from now on" table_level=5 oldest_release=1.4`
	server := redistest.Start(t)
	var logs [3]logtest.Log
	open := func(log *logtest.Log) *Store {
		s, err := openStore(t.Context(), Options{URL: server.URL(), Log: slog.New(slog.NewTextHandler(log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		redistest.Eventually(t, "a lock without a weight is granted", func() bool {
			_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "build", Keys: holdfast.Keys("cache"), Exp: time.Minute})
			return err == nil
		})
		return s
	}
	first := open(&logs[0])
	open(&logs[1])
	if text := logs[0].String(); strings.Contains(text, "earlier versions") {
		t.Errorf("got a line about earlier versions before the first weight:\n%s", text)
	}
	takePermits(t, first, "heavy", 40)
	open(&logs[2])
	for i := range logs {
		redistest.Eventually(t, "the server logs the level", func() bool { return strings.Contains(logs[i].String(), line) })
	}
	// The next heartbeat must not repeat the line.
	beat := func() string { return server.Do("ZSCORE", "{holdfast}:present", first.id) }
	for range 2 {
		before := beat()
		redistest.Eventually(t, "the server sends a heartbeat", func() bool { return beat() != before })
	}
	if got := strings.Count(logs[0].String(), line); got != 1 {
		t.Errorf("got the line %d times, want once:\n%s", got, &logs[0])
	}
}

func TestFirstWeightWaitsForEarlierServers(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	const earlier = "ABCDEFGHIJKV5"
	server.Do("ZADD", "{holdfast}:present", strconv.FormatInt(time.Now().Add(time.Hour).UnixMicro(), 10), earlier)
	for _, wait := range []time.Duration{0, time.Minute} {
		req := permits("a", 40)
		req.Wait = wait
		_, err := s.Lock(t.Context(), req)
		if e, ok := errors.AsType[*holdfast.Error](err); !ok || e.Message != errEarlierServer().Message || e.OutcomeUnknown {
			t.Errorf("with a wait of %v: got %v, want %v", wait, err, errEarlierServer())
		}
	}
	if level := server.Do("GET", "{holdfast}:level"); level != "" {
		t.Errorf("got level %s, want none", level)
	}
	server.Do("ZREM", "{holdfast}:present", earlier)
	takePermits(t, s, "a", 40)
	wantEarlierServersLockedOut(t, server)
}

// Even after a full stop, the lease script is still the one that a server up to 1.3 has loaded.
func TestFirstWeightReplacesEarlierLeaseScript(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	earlier := letEarlierServerLoadLease(t, server)
	a, b := openOver(t, server.URL()), openOver(t, server.URL())
	lockEventually(t, b, "first", "plain")
	takePermits(t, a, "heavy", 40)
	redistest.Eventually(t, "both servers are in a new term", func() bool {
		name := a.term.Load().name
		return name != "" && name != earlier && name == b.term.Load().name
	})
	wantEarlierServersLockedOut(t, server)
	wantHeld(t, a, "plain")
	wantFreePermits(t, b, 24)

	lock(t, a, "first", "brief", 100*time.Millisecond)
	lockEventually(t, openOver(t, server.URL()), "second", "brief")
}

func TestReplayRestoresLevelAndWeights(t *testing.T) {
	t.Parallel()
	for _, earlierIsFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("earlier server is first=", earlierIsFirst), func(t *testing.T) {
			t.Parallel()
			d := startTwoServers(t)
			replica := staleReplica(t, d.primary)
			heavy := takePermits(t, d.a, "heavy", 40)
			waiting := waitForPermits(t, d.b, permits("second", 30))
			if earlierIsFirst {
				letEarlierServerLoadLease(t, replica)
			}
			d.failOver(replica)
			wantEarlierServersLockedOut(t, replica)
			state, err := d.b.Get(t.Context(), "ram")
			if err != nil || len(state.Holders) != 1 || state.Holders[0].Weight != 40 || len(state.Waiters) != 1 || state.Waiters[0].Weight != 30 {
				t.Fatalf("got %+v, %v, want a holder of 40 permits and a waiter for 30", state, err)
			}
			unlock(t, d.a, "heavy", heavy)
			wantGrant(t, "the waiter", waiting)
			wantFreePermits(t, d.a, 34)
		})
	}
}

// A later release has raised the level. No script of this release may change its data.
func TestScriptsRejectHigherLevel(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := withoutBackground(t, server, defaultScripts(), "here")
	token := lock(t, s, "a", "held", time.Hour)
	version := strconv.FormatUint(token.Version, 10)
	server.Do("SET", "{holdfast}:level", strconv.Itoa(knownLevel+1))
	before := server.Do("MGET", "{holdfast}:k:held", "{holdfast}:k:free", "{holdfast}:last")

	run := func(script *script, args ...string) error {
		_, err := s.runAny(t.Context(), script, args)
		return err
	}
	for name, err := range map[string]error{
		"lock":   run(s.scripts.lock, lockArgs(&holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("free"), Exp: time.Hour}, "")...),
		"unlock": run(s.scripts.unlock, "a", "held", version),
		"batch":  run(s.scripts.batch, "", "u", "a", "held", version, ""),
		"extend": run(s.scripts.extend, "a", "7200000", "held", version),
		"force":  run(s.scripts.force, "held", "", "0", "", "", "0"),
		"lease":  s.advanceLease(t.Context()),
	} {
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || outcomeUnknown(err) || !strings.Contains(err.Error(), "upgrade this server") {
			t.Errorf("%s: got %v, want unavailable with a known outcome and the advice to upgrade", name, err)
		}
	}
	if after := server.Do("MGET", "{holdfast}:k:held", "{holdfast}:k:free", "{holdfast}:last"); after != before {
		t.Errorf("the data has changed from %q to %q", before, after)
	}
}

func TestServerIsNotReadyAboveItsLevel(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	takePermits(t, s, "a", 2)
	server.Do("SET", "{holdfast}:level", strconv.Itoa(knownLevel+1))
	redistest.Eventually(t, "the server asks for an upgrade", func() bool {
		return strings.Contains(fmt.Sprint(s.Ready(t.Context())), "upgrade this server")
	})
}
