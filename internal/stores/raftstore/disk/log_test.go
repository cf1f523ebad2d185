package disk

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestSnapshotIsDueBySizeOfLog(t *testing.T) {
	w := NewLog(raft.NewInmemStore(), 100)
	write := func(index uint64, bytes int) (due bool) {
		t.Helper()
		if err := w.StoreLog(&raft.Log{Index: index, Data: make([]byte, bytes)}); err != nil {
			t.Fatal(err)
		}
		select {
		case <-w.Due:
			return true
		default:
			return false
		}
	}
	if write(1, 99) {
		t.Error("due after 99 bytes")
	}
	if !write(2, 1) {
		t.Error("not due after 100 bytes")
	}
	covered := w.SnapshotTaken()
	write(3, 99) // while the snapshot is written
	covered(0)
	if write(4, 0) {
		t.Error("due after 99 bytes more")
	}
	if !write(5, 1) {
		t.Error("not due after 100 bytes more")
	}
}

// With a large table, snapshots are less frequent, so that writing them never takes much of the time. The limit of the log still
// applies.
func TestSnapshotIsDueOnceLogHasGrownByItsSize(t *testing.T) {
	const limit = 512 << 20
	for _, test := range []struct{ snapshot, due int64 }{
		{0, minSnapshotGrowth},
		{minSnapshotGrowth / 2, minSnapshotGrowth},
		{3 * minSnapshotGrowth, 3 * minSnapshotGrowth},
		{2 * limit, limit},
	} {
		w := NewLog(raft.NewInmemStore(), limit)
		w.SnapshotTaken()(test.snapshot)
		if due := w.Limit(); due != test.due {
			t.Errorf("after a snapshot of %d bytes: due after %d, not %d", test.snapshot, due, test.due)
		}
		w.Jitter = 0.75
		if due := w.Limit(); due != test.due/4*3 {
			t.Errorf("after a snapshot of %d bytes: due after %d, not three quarters of %d", test.snapshot, due, test.due)
		}
	}
}

// While the process is paused, the disk may be fine.
func TestOnlyObservedTimeCountsAsStall(t *testing.T) {
	const every = time.Second
	var w Stall
	now := time.Now()
	for i, step := range []struct {
		began int64
		after time.Duration
		seen  time.Duration
	}{
		{1, every, 0},
		{1, every, every},
		{1, time.Hour, 3 * every}, // stopped in between
		{1, every, 4 * every},
		{2, every, 0},
		{2, every, every},
		{0, every, 0},
		{2, every, 0},
	} {
		now = now.Add(step.after)
		if seen := w.Observe(step.began, now, every); seen != step.seen {
			t.Errorf("step %d: a stall of %v, want %v", i, seen, step.seen)
		}
	}
}
