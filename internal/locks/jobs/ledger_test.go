package jobs

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast"
)

func summarizeLedger(l *Ledger, prefix string) holdfast.Jobs {
	source := Source{Scan: l.Scan(), Expected: l.Expected(), Gaps: l.Gaps()}
	return Summarize(source, holdfast.JobsRequest{Prefix: prefix, Limit: holdfast.DefaultPage}, everyKey, at(100))
}

func TestLedgerGivesTheSameSummaryAsTheWholeHistory(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		var holds []holdfast.PastHold
		for v := uint64(1); v < 60; v += 2 {
			switch key := fmt.Sprintf("%d/%d", random.IntN(2), random.IntN(4)); random.IntN(5) {
			case 0:
				holds = append(holds, failedRun(key, v))
			case 1:
				holds = append(holds, ended(key, web1, v, v, holdfast.EndExpired, ""))
			case 2:
				holds = append(holds, unlocked(key, web2, v, v, SkippedNote("")))
			case 4:
				holds = append(holds, dismissal(key, v))
			case 3:
				holds = append(holds, unlocked(key, web1, v, v+1, ""), expiredMark(key, v+1))
			}
		}
		var l Ledger
		for _, h := range slices.Concat(holds, holds[random.IntN(len(holds)):]) { // a restart replays the end
			l.Add(h)
		}
		if got, want := summarizeLedger(&l, ""), summarize(holdfast.JobsRequest{}, holds...); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: got %s (%s), want %s (%s)", seed, describe(got), health(got), describe(want), health(want))
		}
	}
}

func TestFloodOfOneOffJobs(t *testing.T) {
	for want, flood := range map[string]func(string, uint64) holdfast.PastHold{
		"my/failing failed keys=1; my/daily succeeded; my/expected succeeded": expiredMark,
		"my/daily succeeded uncertain; my/expected succeeded":                 failedRun,
	} {
		var l Ledger
		l.Expect(expect("my/expected/"))
		l.AddAll([]holdfast.PastHold{expiredMark("my/daily/1", 1), expiredMark("my/daily/2", 2), failedRun("my/failing/1", 3), expiredMark("my/expected/1", 60)})
		for i := range uint64(2 * MaxKept) {
			l.Add(flood(fmt.Sprint("webhook-", i), 61+i))
		}
		if got := health(summarizeLedger(&l, "my/")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := summarizeLedger(&l, "").Total; got != MaxKept+1 {
			t.Errorf("the ledger has %d jobs, want %d and the expected one", got, MaxKept)
		}
	}
}

func TestLedgerLimitsTheFailedKeysOfAJob(t *testing.T) {
	var l Ledger
	for i := range uint64(2 * maxOpenPerJob) {
		l.Add(failedRun(fmt.Sprint("r/", i), 1+i))
	}
	if got := summarizeLedger(&l, "").Jobs[0].FailedKeys; got != maxOpenPerJob {
		t.Errorf("got %d failed keys, want %d", got, maxOpenPerJob)
	}
	l.Add(failedRun("other", 48*3600))
	if l.open != 1 {
		t.Errorf("two days later, the ledger keeps %d failed keys, want 1", l.open)
	}
}

func TestNodeThatMissedCommandsLearnsWhichFailuresAreClosed(t *testing.T) {
	var behind, peer Ledger
	for _, l := range []*Ledger{&behind, &peer} {
		l.Expect(Expected{{Prefix: "r/", MaxAge: 26 * time.Hour}})
		l.AddAll([]holdfast.PastHold{failedRun("r/1", 1), failedRun("r/2", 2), failedRun("r/3", 3)})
	}
	peer.AddAll([]holdfast.PastHold{dismissal("r/1", 4), expiredMark("r/2", 5), dismissal("r/3", 6), expiredMark("r/4", 7), expiredMark("r/5", 8)})
	peer.Scan()(everyKey.Allows, func(h *holdfast.PastHold) { behind.Add(*h) })
	if got, want := health(summarizeLedger(&behind, "")), "r succeeded"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
