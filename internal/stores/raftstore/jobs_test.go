package raftstore

import (
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/jobs"
)

const runUID = "web-1/7/once-a"

// runJob runs a job on key. It succeeds if note is empty, and leaves its done mark locked only if
// keepMark is true.
func runJob(t *testing.T, s *Store, key, note string, keepMark bool) {
	t.Helper()
	tokens := lock(t, s, holdfast.LockRequest{UID: runUID, Keys: holdfast.Keys(key), Exp: time.Hour, Note: note}).Tokens
	if note == "" {
		mark := lock(t, s, holdfast.LockRequest{UID: runUID, Keys: holdfast.Keys(key + "/done"), Exp: time.Hour})
		if !keepMark {
			tokens = append(tokens, mark.Tokens...)
		}
	}
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: runUID, Tokens: tokens}); err != nil {
		t.Fatal(err)
	}
}

func TestRestartKeepsTheLastSuccessAndCountsNoRunAgain(t *testing.T) {
	prefixes := []string{"marked/", "unmarked/"}
	for _, source := range []string{"log", "snapshot"} {
		t.Run(source, func(t *testing.T) {
			dir := t.TempDir()
			first := open(t, dir)
			first.JobCounter().SetPrefixes(prefixes)
			for _, prefix := range prefixes {
				runJob(t, first, prefix+"1", "", prefix == "marked/")
				runJob(t, first, prefix+"2", jobs.StatusNote(1, ""), false)
			}
			before := first.JobStats(t.Context())
			if source == "snapshot" {
				if err := first.snapshotNow(); err != nil {
					t.Fatal(err)
				}
			}

			second := open(t, copyDir(t, dir))
			second.JobCounter().SetPrefixes(prefixes)
			runJob(t, second, "other/1", "", true) // The log has been replayed when this returns.
			for i, after := range second.JobStats(t.Context()) {
				want := map[holdfast.JobOutcome]uint64{holdfast.JobSucceeded: 1, holdfast.JobFailed: 1}
				if !maps.Equal(before[i].Runs, want) || before[i].LastSuccess.IsZero() {
					t.Errorf("before the restart: got %+v, want %v and a last success", before[i], want)
				}
				if len(after.Runs) != 0 || !after.LastSuccess.Equal(before[i].LastSuccess) {
					t.Errorf("after the restart: got %+v, want no runs and a last success at %v", after, before[i].LastSuccess)
				}
			}
		})
	}
}

// Followers apply the same log entries as the leader, in the same way as a replay does.
func TestOneNodeCountsARunAndEveryNodeKnowsTheSuccess(t *testing.T) {
	nodes := cluster(t, "a", "b", "c")
	for _, n := range nodes {
		n.JobCounter().SetPrefixes([]string{"report/"})
		n.JobStats(t.Context()) // From here on, the nodes learn of successes only from the log.
	}
	_, followers := leaderOf(t, nodes)
	runJob(t, followers[0].Store, "report/1", jobs.StatusNote(1, ""), false)
	runJob(t, followers[0].Store, "report/1", "", true)

	total := map[holdfast.JobOutcome]uint64{}
	for _, n := range nodes {
		eventually(t, func() bool { return !n.JobStats(t.Context())[0].LastSuccess.IsZero() })
		for outcome, count := range n.JobStats(t.Context())[0].Runs {
			total[outcome] += count
		}
	}
	if want := (map[holdfast.JobOutcome]uint64{holdfast.JobSucceeded: 1, holdfast.JobFailed: 1}); !maps.Equal(total, want) {
		t.Errorf("the nodes have counted %v in total, want %v", total, want)
	}
}

func expectReport(o *Options) { o.ExpectedJobs = jobs.Expected{{Prefix: "report-", MaxAge: time.Hour}} }

func expectedJob(t *testing.T, s *Store) holdfast.Job {
	t.Helper()
	summary, err := s.ExpectedJobs(t.Context())
	if err != nil || len(summary.Jobs) != 1 {
		t.Fatalf("got %+v, %v; want one job", summary, err)
	}
	return summary.Jobs[0]
}

func TestCrashKeepsTheOutcomeAndDueTimeOfAnExpectedJob(t *testing.T) {
	start := func(dir string) *Store {
		options := Options{Dir: dir}
		expectReport(&options)
		s, err := openStore(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		return s
	}
	dir := t.TempDir()
	first := start(dir)
	runJob(t, first, "report-1", jobs.StatusNote(1, ""), false)
	if err := first.snapshotNow(); err != nil {
		t.Fatal(err)
	}
	runJob(t, first, "report-2", jobs.StatusNote(2, ""), false)
	want, got := expectedJob(t, first), expectedJob(t, start(copyDir(t, dir)))
	if got.Last != want.Last || !got.Due.Equal(want.Due) || got.FailedKeys != 2 || got.Uncertain || got.LateUnknown {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNodeThatCatchesUpFromASnapshotLearnsTheOutcomes(t *testing.T) {
	nodes := stableCluster(t, func(o *Options) { expectReport(o); o.SnapshotEvery = 4 }, "a", "b", "c")
	leader, followers := leaderOf(t, nodes)
	away := followers[0]
	away.stop()
	runJob(t, leader.Store, "report-1", "", false)
	runJob(t, leader.Store, "report-2", jobs.StatusNote(1, ""), false)
	runJob(t, leader.Store, "other", "", false)
	if err := leader.snapshotNow(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		t.Fatal(err)
	}
	away.start()
	eventually(t, func() bool {
		job := expectedJob(t, away.Store)
		return job.Last.Outcome == holdfast.JobFailed && job.LastSuccess != nil && !job.Uncertain
	})

	for _, n := range nodes {
		n.stop()
	}
	if job := expectedJob(t, away.start().Store); job.Last.Outcome != holdfast.JobFailed || !job.Uncertain {
		t.Errorf("without a leader: got %+v, want a failure that is marked as uncertain", job)
	}
}
