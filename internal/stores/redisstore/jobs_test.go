package redisstore

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/test/redistest"
)

// lastRun waits until the last run of the job name, as s knows it, has the outcome want.
func lastRun(t *testing.T, s *Store, name string, want holdfast.JobOutcome) holdfast.JobRun {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		summary, err := s.Jobs(t.Context(), holdfast.JobsRequest{Prefix: name}, nil)
		if err != nil || !summary.Partial {
			t.Fatalf("got %+v, %v; want a partial summary", summary, err)
		}
		if len(summary.Jobs) == 1 && summary.Jobs[0].Last.Outcome == want {
			return summary.Jobs[0].Last
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want the job %s with the outcome %s", summary.Jobs, name, want)
		}
	}
}

func TestJobsOverTwoServers(t *testing.T) {
	const uid = "web-1/7/once-a"
	url := redistest.Start(t).URL()
	s, other := openOver(t, url), openOver(t, url)
	prefixes := []string{"job/"}
	s.JobCounter().SetPrefixes(prefixes)
	other.JobCounter().SetPrefixes(prefixes)

	// A load balancer sends the request that records the failure to the other server.
	token := lock(t, s, uid, "job/failed/1", time.Hour)
	lastRun(t, other, "job/failed", holdfast.JobRunning)
	note := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(token.Key), Exp: jobs.NoteTTL, Note: jobs.StatusNote(3, "")}
	if _, err := other.Lock(t.Context(), note); err != nil {
		t.Fatal(err)
	}
	if state, err := s.Get(t.Context(), token.Key); err != nil || len(state.Holders) != 1 || state.Holders[0].Exp < time.Minute {
		t.Fatalf("after the note was written: got %+v, %v; want the lease to be unchanged", state, err)
	}
	unlock(t, s, uid, token)
	lastRun(t, s, "job/failed", holdfast.JobFailed)

	token = lock(t, s, uid, "job/succeeded/1", time.Hour)
	lock(t, s, uid, "job/succeeded/1/done", time.Hour)
	unlock(t, s, uid, token)
	if run := lastRun(t, s, "job/succeeded", holdfast.JobSucceeded); run.From.IsZero() {
		t.Errorf("got %+v, want the start of the run", run)
	}
	if run := lastRun(t, other, "job/succeeded", holdfast.JobSucceeded); run.Machine != "web-1" {
		t.Errorf("the other server: got %+v, want the machine from the done mark", run)
	}
	if h, err := s.History(t.Context(), holdfast.HistoryRequest{Key: token.Key}, nil); err != nil || h.Holds[0].Outcome != holdfast.JobSucceeded {
		t.Errorf("history: got %+v, %v; want a successful run", h.Holds, err)
	}

	// Both servers learn of an expiry.
	lock(t, s, uid, "job/lost/1", time.Second)
	lastRun(t, s, "job/lost", holdfast.JobLost)
	lastRun(t, other, "job/lost", holdfast.JobLost)

	want := map[holdfast.JobOutcome]uint64{holdfast.JobSucceeded: 1, holdfast.JobFailed: 1, holdfast.JobLost: 1}
	if got := s.JobStats(t.Context())[0]; !maps.Equal(got.Runs, want) {
		t.Errorf("got %v, want %v", got.Runs, want)
	}
	if got := other.JobStats(t.Context())[0]; len(got.Runs) != 0 || got.LastSuccess.IsZero() {
		t.Errorf("the other server: got %+v, want no runs, and the last success from Redis", got)
	}
}

func TestExpectedJobsCountSuccessesThroughOtherServers(t *testing.T) {
	const uid = "web-1/7/once-a"
	url := redistest.Start(t).URL()
	other := openOver(t, url)
	expected := jobs.Expected{{Prefix: "never/", MaxAge: time.Millisecond}}
	for _, prefix := range []string{"held/", "expired/", "forced/", "unseen/"} {
		expected = append(expected, jobs.Expectation{Prefix: prefix, MaxAge: time.Hour, Since: time.Now().Add(-2 * time.Hour)})
	}
	s, err := openStore(t.Context(), Options{URL: url, ExpectedJobs: expected})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	lock(t, other, uid, "held/1/done", time.Hour)
	lock(t, other, uid, "expired/1/done", 10*time.Millisecond)
	lock(t, other, uid, "forced/1/done", time.Hour)
	if _, err := other.Force(t.Context(), holdfast.ForceRequest{Key: "forced/1/done"}); err != nil {
		t.Fatal(err)
	}
	lock(t, other, uid, "lost/1", 20*time.Millisecond)
	lastRun(t, s, "lost/", holdfast.JobLost) // The earlier ends have been reported by now.

	summary, err := s.Jobs(t.Context(), holdfast.JobsRequest{}, nil)
	if err != nil || len(summary.Jobs) != len(expected)+1 {
		t.Fatalf("got %+v, %v; want the expected jobs and the lost one", summary, err)
	}
	for _, job := range summary.Jobs {
		if job.Late != (job.Name == "never") || job.LateUnknown != (job.Name == "unseen") {
			t.Errorf(`got %+v, want only "never" to be late, and only "unseen" to be unknown`, job)
		}
	}
}

func TestDismissalReachesEveryServer(t *testing.T) {
	url := redistest.Start(t).URL()
	s, other := openOver(t, url), openOver(t, url)
	record := func(through *Store, uid, note string) {
		grant, err := through.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("report/1"), Exp: time.Hour, Note: note})
		if err != nil {
			t.Fatal(err)
		}
		unlock(t, through, uid, grant.Tokens[0])
	}
	record(s, "web-1/7/once-a", jobs.StatusNote(3, ""))
	record(other, "laptop/9/b", jobs.DismissalNote(""))
	lastRun(t, s, "report", holdfast.JobDismissed)
	record(s, "web-1/8/once-c", jobs.StatusNote(3, ""))
	lastRun(t, s, "report", holdfast.JobFailed)
}

func TestScheduledJobsAreMonitoredAcrossServers(t *testing.T) {
	url := redistest.Start(t).URL()
	s, other := openOver(t, url), openOver(t, url)
	if summary, err := s.ExpectedJobs(t.Context()); err != nil || len(summary.Jobs) != 0 {
		t.Fatalf("without jobs: got %+v, %v; want none", summary, err)
	}
	succeed := func(through *Store, job string, at, due time.Time) {
		const uid = "web-1/7/once-a"
		token := lock(t, through, uid, jobs.ScheduledKey(job, at), time.Hour)
		mark := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(token.Key + jobs.DoneSuffix), Exp: time.Hour, Note: jobs.DueNote(due, "")}
		if _, err := through.Lock(t.Context(), mark); err != nil {
			t.Fatal(err)
		}
		unlock(t, through, uid, token)
	}
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	succeed(s, "missed", past, past)
	succeed(s, "moved", past, past)
	succeed(other, "moved", future, future)
	for i := range maxScheduledMetrics {
		succeed(s, fmt.Sprint("tenant/", i), past, future)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		summary, err := s.ExpectedJobs(t.Context())
		if err == nil && len(summary.Jobs) == maxScheduledMetrics && summary.Late == 1 && summary.Jobs[0].Name == "missed" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf(`got %d jobs, %d of them late, and the error %v; want %d jobs, and only "missed" to be late`, len(summary.Jobs), summary.Late, err, maxScheduledMetrics)
		}
	}
}

// The key of such a job has the form that --schedule uses, but its done mark has no due time.
func TestScrapesStopReadingAJobThatIsNotScheduled(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	const uid = "web-1/7/once-a"
	token := lock(t, s, uid, jobs.ScheduledKey("report", time.Now()), time.Hour)
	lock(t, s, uid, token.Key+jobs.DoneSuffix, time.Hour)
	unlock(t, s, uid, token)
	lastRun(t, s, "report", holdfast.JobSucceeded)
	if _, err := s.ExpectedJobs(t.Context()); err != nil {
		t.Fatal(err)
	}
	if summary, err := s.ExpectedJobs(t.Context()); err != nil || len(summary.Jobs) != 0 {
		t.Errorf("second scrape: got %+v, %v; want no jobs", summary.Jobs, err)
	}
}
