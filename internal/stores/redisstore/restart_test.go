package redisstore

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

// A call picks its connection before it waits for the pause after a restart to end, and the server
// reconnects during that pause.
func TestCallUsesTheConnectionThatReplacedItsOwn(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	redistest.Eventually(t, "the store is ready", func() bool { return s.Ready(t.Context()) == nil })
	replaced := s.conn.Client()
	if err := s.conn.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	redistest.Eventually(t, "the replaced connection is closed", func() bool {
		return replaced.Do(t.Context(), replaced.B().Ping().Build()).Error() != nil
	})
	if err := s.exec(t.Context(), t.Context(), replaced, s.scripts.free, []string{"x"}).Error(); err != nil {
		t.Errorf("got %v, want the script to run over the new connection", err)
	}
}

func TestRestartIsLoggedAsDataLossOnlyIfRedisIsEmpty(t *testing.T) {
	for appendOnly, want := range map[string]bool{"no": true, "yes": false} {
		t.Run("appendonly "+appendOnly, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t, "--appendonly", appendOnly, "--appendfsync", "always")
			var log logtest.Log
			s, err := openStore(t.Context(), Options{URL: server.URL(), Log: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			grants := func() bool {
				_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
				return err == nil
			}
			redistest.Eventually(t, "a lock is granted", grants)
			server.Kill()
			server.Start()
			redistest.Eventually(t, "a lock is granted after the restart", grants)
			if got := strings.Contains(log.String(), `WARN msg="Redis has lost its data`); got != want {
				t.Errorf("warned of lost data: got %t, want %t; the log:\n%s", got, want, &log)
			}
		})
	}
}
