package memory_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

const runUID = "web-1/7/once-ABCDEFGHIJKLMNOP"

func lockAsRun(tb testing.TB, s *memory.Store, key string, ttl time.Duration) []holdfast.Token {
	grant, err := s.Lock(context.Background(), holdfast.LockRequest{UID: runUID, Keys: holdfast.Keys(key), Exp: ttl})
	if err != nil {
		tb.Fatal(err)
	}
	return grant.Tokens
}

func TestExpiredRunIsCountedAsLostUnlessItSucceeded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := memory.New()
		defer s.Close()
		s.JobCounter().SetPrefixes([]string{"report/"})
		for _, key := range []string{"report/1", "report/2", "other/1"} {
			lockAsRun(t, s, key, time.Minute)
		}
		lockAsRun(t, s, "report/1/done", time.Hour)
		succeeded := time.Now()
		time.Sleep(2 * time.Hour)
		want := map[holdfast.JobOutcome]uint64{holdfast.JobSucceeded: 1, holdfast.JobLost: 1}
		if got := s.JobStats(t.Context())[0]; !maps.Equal(got.Runs, want) || !got.LastSuccess.Equal(succeeded) {
			t.Errorf("got %+v, want %v and a last success at %v", got, want, succeeded)
		}
	})
}

// BenchmarkJobs lists the jobs after 100,000 successful runs whose done marks are still locked.
func BenchmarkJobs(b *testing.B) {
	for _, c := range []struct{ name, format string }{{"one job", "event/%d"}, {"a job for each run", "event/%d/handle"}} {
		b.Run(c.name, func(b *testing.B) {
			s := memory.New()
			defer s.Close()
			for i := range 100_000 {
				key := fmt.Sprintf(c.format, i)
				tokens := lockAsRun(b, s, key, time.Hour)
				lockAsRun(b, s, key+"/done", time.Hour)
				if _, err := s.Unlock(b.Context(), holdfast.UnlockRequest{UID: runUID, Tokens: tokens}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportAllocs()
			for b.Loop() {
				if summary, err := s.Jobs(b.Context(), holdfast.JobsRequest{}, nil); err != nil || len(summary.Jobs) == 0 {
					b.Fatalf("got %+v, %v; want some jobs", summary, err)
				}
			}
		})
	}
}
