package redisstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// When Redis is out of memory, every script must reject new holds. Owners keep their existing
// holds. The server stays ready, because a load balancer would otherwise stop sending it their
// requests.
func TestFullRedisRefusesNewHolds(t *testing.T) {
	for _, watched := range []bool{false, true} {
		t.Run(fmt.Sprint("watched: ", watched), func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t)
			s := openOver(t, server.URL())
			if watched {
				if _, err := s.Watch(t.Context(), holdfast.WatchRequest{}); err != nil {
					t.Fatal(err)
				}
			}
			ask := func(uid string, wait time.Duration, keys ...holdfast.Ask) error {
				_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: keys, Exp: time.Minute, Wait: wait})
				return err
			}
			shared := func(key string) holdfast.Ask { return holdfast.Ask{Key: key, Mode: holdfast.Shared} }
			token := lock(t, s, "a", "x", time.Minute)
			if err := ask("a", 0, shared("s"), shared("t")); err != nil {
				t.Fatal(err)
			}
			server.Do("CONFIG", "SET", "maxmemory", "1")
			redistest.Eventually(t, "the store knows", func() bool { return s.RedisStats().Full })

			for what, refused := range map[string]error{
				"one key":                 ask("b", 0, holdfast.Keys("k")...),
				"several keys":            ask("b", 0, holdfast.Keys("k", "l")...),
				"a shared key":            ask("b", 0, shared("k")),
				"a key that others share": ask("b", 0, shared("s")),
				"another key":             ask("a", 0, holdfast.Keys("x", "k")...),
				"an upgrade":              ask("a", 0, holdfast.Keys("s")...),
				"a place in a queue":      ask("b", time.Minute, holdfast.Keys("x")...),
			} {
				if refused == nil || !strings.Contains(refused.Error(), "maxmemory") || holdfast.ErrorCode(refused) != holdfast.CodeUnavailable {
					t.Errorf("%s: got %v, want a refusal because of maxmemory", what, refused)
				}
			}
			reply := must(t, s, s.scripts.batch, "", "l", "b", "k", "60000", "", "l", "b", "l", "60000", "")
			for _, a := range reply[:2] {
				if n, err := a.AsInt64(); err != nil || n != -1 {
					t.Errorf("a batch: got %v, want that it grants nothing", reply)
				}
			}

			for what, err := range map[string]error{
				"the same key again":  ask("a", 0, holdfast.Keys("x")...),
				"the same keys again": ask("a", time.Minute, shared("s"), shared("t")),
				"ready":               s.Ready(t.Context()),
			} {
				if err != nil {
					t.Errorf("%s: %v", what, err)
				}
			}
			if e, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Hour}); err != nil || len(e.Tokens) != 3 {
				t.Errorf("extend: got %+v, %v, want three holds", e, err)
			}
			if err := ask("b", 0, holdfast.Keys("x")...); holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Errorf("a key that is held: got %v, want locked", err)
			}
			unlock(t, s, "a", token)
			server.Do("CONFIG", "SET", "maxmemory", "0")
			redistest.Eventually(t, "there is room", func() bool { return !s.RedisStats().Full })
			lock(t, s, "b", "x", time.Minute)
		})
	}
}
