package redisstore

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

// cachedScripts returns the number of scripts that Redis keeps.
func cachedScripts(t *testing.T, server *redistest.Server) string {
	t.Helper()
	_, rest, found := strings.Cut(server.Do("INFO", "memory"), "number_of_cached_scripts:")
	if !found {
		t.Fatal("INFO does not report the number of cached scripts")
	}
	return strings.Fields(rest)[0]
}

// A server that waits for Redis to accept writes does not add a script or a log line with each
// attempt.
func TestRedisThatRejectsWritesKeepsNoMoreScripts(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"a replica":        {"--replicaof", "127.0.0.1", "0"},
		"too few replicas": {"--min-replicas-to-write", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			server := redistest.Start(t, args...)
			var log logtest.Log
			s := withoutBackground(t, server, defaultScripts(), "here")
			s.options.Log = slog.New(slog.NewTextHandler(&log, nil))
			attempt := func() {
				if err := s.refresh(t.Context()); err == nil {
					t.Fatal("a heartbeat succeeded, want an error")
				}
			}
			attempt()
			before := cachedScripts(t, server)
			for range 10 {
				attempt()
			}
			if after := cachedScripts(t, server); after != before {
				t.Errorf("Redis has %s scripts after ten more attempts, want %s", after, before)
			}
			if lines := strings.Count(log.String(), "\n"); lines != 1 {
				t.Errorf("the log has %d lines, want 1:\n%s", lines, &log)
			}
		})
	}
}

// EVAL and EVALSHA are sufficient, even after a restart of Redis.
func TestRedisWithoutScriptCommand(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"forbidden": {"--user", "default", "on", "nopass", "~*", "&*", "+@all", "-script"},
		"renamed":   {"--rename-command", "SCRIPT", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t, args...)
			s := openOver(t, server.URL())
			lockEventually(t, s, "first", "k")
			server.Kill()
			server.Start()
			wantHeld(t, s, "k")
		})
	}
}

// If Redis rejects both ways to load a script, the call reports that, and does not retry.
func TestRejectedScriptIsReported(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	lockEventually(t, s, "first", "k")
	server.Do("ACL", "SETUSER", "default", "-script", "-eval")
	_, err := s.Count(t.Context()) // its script is loaded on first use
	if err == nil || !strings.Contains(err.Error(), "'eval'") {
		t.Errorf("got %v, want an error that names the command", err)
	}
}

// Redis 7.4 and later evict scripts that were loaded by EVAL. The scripts of another program must
// not evict the lease script, whose absence means a failover.
func TestScriptsOfOtherProgramsDoNotEndTheTerm(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, "--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000")
	s := openOver(t, server.URL())
	lockEventually(t, s, "first", "k")
	current := s.term.Load()

	// Earlier versions of Redis evict nothing, so check how the script was loaded. Its text is the
	// only one that begins with a comment line of 26 random characters.
	loaded := false
	lines := strings.Split(server.Do("SLOWLOG", "GET", "-1"), "\n")
	for i := 1; i < len(lines); i++ {
		loaded = loaded || lines[i-1] == "LOAD" && strings.HasPrefix(lines[i], "-- ") && len(lines[i]) == len("-- ")+26
	}
	if !loaded {
		t.Error("the lease script was not loaded with SCRIPT LOAD")
	}

	client := connect(t, server).Client()
	for i := 0; i < 1000; i++ {
		if err := client.Do(t.Context(), client.B().Eval().Script(fmt.Sprint("return ", i)).Numkeys(0).Build()).Error(); err != nil {
			t.Fatal(err)
		}
	}
	if isCurrent, err := s.confirmTerm(t.Context(), client, current); !isCurrent || err != nil {
		t.Errorf("confirmTerm returned %v, %v, want the term to continue", isCurrent, err)
	}
}
