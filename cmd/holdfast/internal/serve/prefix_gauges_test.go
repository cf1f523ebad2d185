package serve

import (
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/test/redistest"
)

func TestEveryStoreExportsThePrefixGauges(t *testing.T) {
	for name, args := range map[string]func(*testing.T) []string{
		"memory": func(*testing.T) []string { return []string{"--store", "memory"} },
		"disk":   func(t *testing.T) []string { return []string{"--data-dir", t.TempDir()} },
		"redis":  func(t *testing.T) []string { return []string{"--redis-url", redistest.Start(t).URL()} },
	} {
		t.Run(name, func(t *testing.T) {
			log := slog.New(slog.DiscardHandler)
			command, err := parseServe(t, args(t), nil, "")
			if err != nil {
				t.Fatal(err)
			}
			store, err := command.openStore(t.Context(), log, new(selfProbe))
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			store.CountPrefixes([]string{"t/", "empty/"})
			_, metricSet := newHandler(store, command.options(api.Limits{}, nil, log), command.certExpiries(), "test")

			for uid, asks := range map[string][]holdfast.Ask{
				"job":   holdfast.Keys("t/1/done", "empty/1/done", "outside"),
				"stuck": holdfast.Keys("t/stuck"),
				"heavy": {{Key: "t/pool", Mode: holdfast.Shared, Limit: 9, Weight: 4}},
				"light": {{Key: "t/pool", Mode: holdfast.Shared, Limit: 9}},
			} {
				redistest.Eventually(t, uid+" gets its locks", func() bool {
					_, err := store.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: asks, Exp: time.Hour})
					return err == nil
				})
			}
			go store.Lock(t.Context(), holdfast.LockRequest{UID: "waiter", Keys: holdfast.Keys("t/pool", "t/stuck"), Exp: time.Hour, Wait: time.Hour})

			want := []string{
				`holdfast_prefix_holds{prefix="empty/"} 0`,
				`holdfast_prefix_holds{prefix="t/"} 3`,
				`holdfast_prefix_oldest_hold_seconds{prefix="empty/"} 0`,
				`holdfast_prefix_oldest_hold_seconds{prefix="t/"} AGE`,
				`holdfast_prefix_permits{prefix="empty/"} 0`,
				`holdfast_prefix_permits{prefix="t/"} 5`,
				`holdfast_prefix_too_large{prefix="empty/"} 0`,
				`holdfast_prefix_too_large{prefix="t/"} 0`,
				`holdfast_prefix_waiters{prefix="empty/"} 0`,
				`holdfast_prefix_waiters{prefix="t/"} 2`,
			}
			gauges := regexp.MustCompile(`(?m)^holdfast_prefix_(holds|oldest|permits|too_large|waiters).*`)
			age := regexp.MustCompile(`(?m) \d{1,2}\.\d+$`) // above 0 and below 100 seconds
			var got []string
			defer func() {
				if t.Failed() {
					t.Logf("got %q, want %q", got, want)
				}
			}()
			redistest.Eventually(t, "a scrape has the expected gauges", func() bool {
				response := httptest.NewRecorder()
				metricSet.ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
				got = gauges.FindAllString(age.ReplaceAllString(response.Body.String(), " AGE"), -1)
				return slices.Equal(got, want)
			})
		})
	}
}
