package history

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"testing"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

const runUID = "web-1/7/once-a"

func (r *recorder) failed(key string) {
	r.command(table.Outcome{History: []table.HistoryRecord{{
		Hold: holdfast.Hold{Key: key, UID: runUID, Version: 100 + r.applied, Note: jobs.StatusNote(3, "")}, Since: r.now, End: holdfast.EndUnlocked,
	}}})
}

// flood fills the history with ordinary locks, and then with successful one-off jobs.
func (r *recorder) flood(jobKeyFormat string) {
	for i := range 1000 {
		r.unlocked(fmt.Sprint("shop/order/", i), "web")
	}
	for i := range 1000 {
		r.unlocked(fmt.Sprintf(jobKeyFormat, i), runUID)
		r.unlocked(fmt.Sprintf(jobKeyFormat, i)+jobs.DoneSuffix, runUID)
	}
}

func (r *recorder) wantFailedJob(prefix string) {
	r.t.Helper()
	current := Current{Scan: jobs.ScanOf(nil), MaxVersion: holdfast.VersionEnd}
	got := r.Jobs(holdfast.JobsRequest{Prefix: prefix, Limit: 10}, storeapi.Scope(nil), current, timeOf(r.now)).Jobs
	if len(got) != 1 || got[0].Last.Failure != "status 3" || got[0].Uncertain {
		r.t.Errorf("got %+v, want one job that has failed with status 3", got)
	}
}

func TestFloodsEvictNeitherOutcomesNorAllOrdinaryLocks(t *testing.T) {
	for _, format := range []string{"shop/webhook/%d", "webhook-%d"} {
		r := newRecorder(t, 64<<10)
		r.failed("shop/billing/1")
		r.flood(format)
		restarted := newRecorder(t, 64<<10)
		if err := restarted.Load(r.saved()); err != nil {
			t.Fatal(err)
		}
		for _, r := range []*recorder{r, restarted} {
			r.wantFailedJob("shop/billing/")
			if got := len(r.all(holdfast.HistoryRequest{Prefix: "shop/order/"}).Holds); got < 50 {
				t.Errorf("%s: %d ordinary locks are left, want at least 50", format, got)
			}
		}
	}
}

func TestLedgerIsRebuiltFromAFileWithoutOne(t *testing.T) {
	r := newRecorder(t, 0)
	r.failed("shop/billing/1")
	saved, file := r.saved(), []byte(magic)
	for parts := (reader{rest: saved[len(magic) : len(saved)-crc32.Size]}); len(parts.rest) > 0; {
		if part := parts.text(); part[0] < partRun {
			file = appendText(file, part)
		}
	}
	r.Memory = New(64 << 10)
	if err := r.Load(binary.LittleEndian.AppendUint32(file, crc32.Checksum(file, castagnoli))); err != nil {
		t.Fatal(err)
	}
	r.flood("shop/webhook/%d")
	r.wantFailedJob("shop/billing/")
}

func TestMergeLedgerKeepsAGapThatOpenedLater(t *testing.T) {
	r := newRecorder(t, 0)
	r.MissedRuns(2000)
	if err := r.MergeLedger(New(0).AppendLedger(nil), timeOf(1000)); err != nil || !r.ledger.Gaps().Missed.Equal(timeOf(2000)) {
		t.Errorf("got %+v, %v; want the later gap", r.ledger.Gaps(), err)
	}
}

// Neither node knows the runs before the end of the earlier gap.
func TestMergeLedgerKeepsTheCommonPartOfTwoGaps(t *testing.T) {
	for otherEnd, want := range map[int64]int64{1000: 1000, 3000: 2000} {
		r, other := newRecorder(t, 0), New(0)
		r.MissedRuns(2000)
		other.MissedRuns(otherEnd)
		err := r.MergeLedger(other.AppendLedger(nil), timeOf(2000))
		if got := r.ledger.Gaps().Missed; err != nil || !got.Equal(timeOf(want)) {
			t.Errorf("the other gap ends at %d: got %v, %v; want %v", otherEnd, got, err, timeOf(want))
		}
	}
}

func FuzzMergeLedger(f *testing.F) {
	r := newRecorder(f, 0)
	r.failed("billing/1")
	r.unlocked("billing/1/done", runUID)
	f.Add(r.AppendLedger(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		m := New(0)
		if m.MergeLedger(data, timeOf(1)) != nil {
			return
		}
		if err := New(0).MergeLedger(m.AppendLedger(nil), timeOf(1)); err != nil {
			t.Errorf("a merged ledger cannot be read again: %v", err)
		}
	})
}
