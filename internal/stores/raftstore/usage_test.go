package raftstore

import (
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/platform/stats"
)

func TestOnlyAConfirmedLeaderReportsPrefixUsage(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	for _, n := range nodes {
		n.CountPrefixes([]string{"t/"})
	}
	lock(t, nodes[0], holdfast.LockRequest{UID: "stuck", Keys: holdfast.Keys("t/x"), Exp: time.Hour})
	granted := time.Now()

	// awaitUsage returns the one of the candidates that reports the lock.
	awaitUsage := func(candidates []*node) (reporter *node) {
		t.Helper()
		var got []stats.PrefixUsage
		var shortest time.Duration
		eventually(t, func() bool {
			reporter, _ = leaderOf(t, candidates)
			shortest = time.Since(granted) - 100*time.Millisecond // allows for rounding and clock adjustments
			var err error
			got, err = reporter.PrefixUsage(t.Context())
			return err == nil
		})
		if len(got) != 1 || got[0].Holds != 1 || got[0].OldestHold < shortest {
			t.Fatalf("got %+v, want one hold with an age of at least %v", got, shortest)
		}
		return reporter
	}
	wantNoUsage := func(n *node, role string) {
		t.Helper()
		if got, err := n.PrefixUsage(t.Context()); err == nil || got != nil {
			t.Errorf("%s: got %+v, %v, want only an error", role, got, err)
		}
	}

	first := awaitUsage(nodes)
	first.options.Node.network.(*cable).cut.Store(true)
	wantNoUsage(first, "a leader that was just cut off")

	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == first })
	second := awaitUsage(others)
	wantNoUsage(first, "a deposed leader")

	second.stop()
	for _, n := range others {
		if n != second {
			wantNoUsage(n, "a node without a quorum")
		}
	}
}
