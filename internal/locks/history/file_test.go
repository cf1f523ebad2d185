package history

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// randomCommand returns the outcome of a random command.
func randomCommand(random *rand.Rand, r *recorder) table.Outcome {
	key := []string{"deploy/a", "deploy/b", "printer", fmt.Sprint("order/", r.applied)}[random.IntN(4)]
	switch random.IntN(8) {
	case 0:
		return table.Outcome{}
	case 1:
		return table.Outcome{Status: table.Deadlock, Cycle: []holdfast.Link{{UID: "a", Key: key}, {UID: "b", Key: "x"}}}
	case 2:
		return table.Outcome{Grants: []table.Grant{{Tokens: []holdfast.Token{{Key: key, Version: 1}}, Waited: 5}}}
	case 3:
		return table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: key, UID: "gave up"}, Since: r.now}}}
	}
	return table.Outcome{History: []table.HistoryRecord{{
		Hold: holdfast.Hold{Key: key, UID: "u", Version: r.applied, Note: "n"}, Since: r.now, End: ends[random.IntN(len(ends))],
	}}}
}

// A file is written while the memory changes. After a restart, the commands since an earlier snapshot are applied again. The
// memory must then have each record once.
func TestReplayAfterAFileAddsNothingTwice(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 1))
		whole, lives := newRecorder(t, 0), newRecorder(t, 0)
		var commands []table.Outcome
		add := func(n int) {
			for range n {
				out := randomCommand(random, whole)
				commands = append(commands, out)
				whole.command(out)
				lives.command(out)
			}
		}
		add(1 + random.IntN(50))
		finish := lives.Save(lives.now)
		var file bytes.Buffer
		add(random.IntN(50))
		if err := finish(&file, func() uint64 { return lives.applied }); err != nil {
			t.Fatal(err)
		}
		add(random.IntN(50))

		again := newRecorder(t, 0)
		if err := again.Load(file.Bytes()); err != nil {
			t.Fatal(err)
		}
		snapshot := random.IntN(int(again.Memory.applied) + 1)
		again.ContinueAfter(uint64(snapshot), again.now+int64(snapshot)*1000)
		for i, out := range commands {
			if again.applied, again.now = uint64(i), whole.now-int64(len(commands)-i)*1000; i >= snapshot {
				again.command(out)
			}
		}
		req := holdfast.HistoryRequest{Limit: 1000}
		if got, want := again.all(req), whole.all(req); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d:\n got %+v\nwant %+v", seed, got, want)
		}
		waits := func(r *recorder) holdfast.Contention {
			return r.ReadContention(NewContention(time.Time{}, nil), timeOf(r.now), 0)
		}
		if got, want := waits(again), waits(whole); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: waits\n got %+v\nwant %+v", seed, got, want)
		}
	}
}

// If the table continues from a snapshot that is newer than the file, records are missing, and the memory must say so.
func TestSnapshotAfterTheFileIsAGap(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("x", "a")
	file := r.saved()
	again := newRecorder(t, 0)
	if err := again.Load(file); err != nil {
		t.Fatal(err)
	}
	again.ContinueAfter(r.applied+5, r.now+60_000)
	again.applied, again.now = r.applied+5, r.now+70_000
	again.unlocked("x", "b")
	got := again.read(holdfast.HistoryRequest{Key: "x"}, nil)
	if want := timeOf(r.now + 60_000); len(got.Holds) != 2 || !got.Since.Equal(want) {
		t.Errorf("%d holds since %v, want 2 since %v", len(got.Holds), got.Since, want)
	}
}

// A data directory may have been restored from an older copy, so that the file is newer than the log.
func TestLaterCommandsAreRecordedAfterAnOlderCopyOfTheLog(t *testing.T) {
	r := newRecorder(t, 0)
	for range 100 {
		r.unlocked("x", "a")
	}
	file := r.saved()
	again := newRecorder(t, 0)
	if err := again.Load(file); err != nil {
		t.Fatal(err)
	}
	again.applied, again.now = 10, r.now+1000
	again.unlocked("x", "b")
	if got := again.read(holdfast.HistoryRequest{Key: "x"}, nil); got.Holds[0].UID != "b" {
		t.Errorf("the last owner is %+v, want b", got.Holds[0])
	}
}

func TestDamagedFileLeavesTheMemoryEmpty(t *testing.T) {
	r := newRecorder(t, 0)
	for i := range 20 {
		r.unlocked(fmt.Sprint("k", i%3), "a")
	}
	file := r.saved()
	for i := range file {
		damaged := append([]byte(nil), file...)
		damaged[i] ^= 0x10
		for _, content := range [][]byte{damaged, file[:i]} {
			again := newRecorder(t, 0)
			if err := again.Load(content); !errors.Is(err, ErrDamaged) {
				t.Fatalf("byte %d: got %v, want ErrDamaged", i, err)
			}
			if again.unlocked("k", "a"); len(again.all(holdfast.HistoryRequest{}).Holds) != 1 {
				t.Fatal("the memory has records of a damaged file")
			}
		}
	}
}

// FuzzLoad reads a file with a valid checksum and any content.
func FuzzLoad(f *testing.F) {
	r := newRecorder(f, 0)
	random := rand.New(rand.NewPCG(1, 1))
	for range 40 {
		r.command(randomCommand(random, r))
	}
	file := r.saved()
	f.Add(file[len(magic) : len(file)-4])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, parts []byte) {
		again := newRecorder(t, 1<<16)
		if err := again.Load(withChecksum(append([]byte(magic), parts...))); err != nil {
			return
		}
		again.applied, again.now = again.Memory.applied, max(again.now, again.file.time)
		for range 100 {
			again.unlocked("deploy/a", "u")
			again.unlocked(fmt.Sprint(again.applied), "u")
		}
		if got := again.read(holdfast.HistoryRequest{Key: "deploy/a"}, nil); len(got.Holds) == 0 {
			t.Error("the memory records nothing after it has read the file")
		}
		again.all(holdfast.HistoryRequest{Limit: 1000})
		again.ReadContention(NewContention(time.Time{}, nil), timeOf(again.now), 0)
		again.saved()
	})
}

func withChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func BenchmarkSave(b *testing.B) {
	r := newRecorder(b, 0)
	for i := range 1 << 19 {
		r.applied++
		r.now++
		r.Add(r.applied, r.now, &table.Outcome{History: []table.HistoryRecord{{
			Hold: holdfast.Hold{Key: fmt.Sprintf("job/%d", i%64), UID: "worker-17", Version: 1 << 50}, Since: r.now - 3, End: holdfast.EndUnlocked,
		}}})
	}
	for b.Loop() {
		r.Save(r.now)(io.Discard, func() uint64 { return r.applied })
	}
}

// During a wait, the wall clock may be stepped back, or a node with a different clock may become
// the leader.
func TestHistoryOutlastsClockThatIsSetBack(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("deploy/a", "a")
	r.command(table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: "deploy/a", UID: "gave up"}, Since: r.now + time.Hour.Milliseconds()}}})
	waits := r.ReadContention(NewContention(time.Time{}, nil), timeOf(r.now), 0).Prefixes
	if len(waits) != 1 || waits[0].Waits != 1 || waits[0].Waited != 0 {
		t.Errorf("waits: %+v, want a wait of 0 ms", waits)
	}
	if err := newRecorder(t, 0).Load(r.saved()); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

// The table of a server that has never had a lock has no time yet.
func TestHistoryWithoutLocksIsNotDamaged(t *testing.T) {
	r := newRecorder(t, 0)
	r.now = 0
	if err := newRecorder(t, 0).Load(r.saved()); err != nil {
		t.Error(err)
	}
}

// Builds before 1.0 have written hours with negative sums.
func TestUnreadableHourIsLeftOut(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("deploy/a", "a")
	r.command(table.Outcome{Grants: []table.Grant{{Tokens: []holdfast.Token{{Key: "deploy/a", Version: 1}}, Waited: 5}}})
	r.waits.hours[r.now/hourMillis%hours].prefixes["deploy/"].waited = -5
	again := newRecorder(t, 0)
	if err := again.Load(r.saved()); err != nil {
		t.Fatal(err)
	}
	if got := again.all(holdfast.HistoryRequest{}); len(got.Holds) != 1 {
		t.Errorf("holds: %+v, want the hold from before", got.Holds)
	}
	if waits := again.ReadContention(NewContention(time.Time{}, nil), timeOf(r.now), 0).Prefixes; len(waits) != 0 {
		t.Errorf("waits: %+v, want none", waits)
	}
}

// Deadlocks are evicted independently of keys. The response says since when they are complete, even
// after a restart. A file of a build before 1.0 lacks that time, so the oldest remaining
// deadlock is used.
func TestDeadlocksAreCompleteSince(t *testing.T) {
	r := newRecorder(t, 1<<16)
	began := r.now + 1000
	r.unlocked("deploy", "ci-7")
	deadlock := table.Outcome{Status: table.Deadlock, Cycle: []holdfast.Link{{UID: "a", Key: "x"}, {UID: "b", Key: "y"}}}
	r.command(deadlock)
	first := r.now
	complete := func(h holdfast.History, last int64) {
		t.Helper()
		since := h.DeadlocksSince.UnixMilli()
		if want := (last - max(since, first-1)) / 1000; since >= last || h.Since.UnixMilli() != began || int64(len(h.Deadlocks)) < want {
			t.Fatalf("%d deadlocks, complete since %v, all others since %v", len(h.Deadlocks), h.DeadlocksSince, h.Since)
		}
	}
	all := holdfast.HistoryRequest{Limit: 1000}
	if h := r.read(all, nil); !h.DeadlocksSince.Equal(h.Since) {
		t.Errorf("complete since %v, but for deadlocks since %v", h.Since, h.DeadlocksSince)
	}
	for range 300 {
		r.command(deadlock)
		complete(r.read(all, nil), r.now)
	}
	want := r.read(all, nil)
	if len(want.Deadlocks) > 200 {
		t.Fatal("no deadlock was dropped")
	}
	file := r.saved()
	again := newRecorder(t, 1<<16)
	if err := again.Load(file); err != nil {
		t.Fatal(err)
	}
	if got := again.read(all, nil); !got.DeadlocksSince.Equal(want.DeadlocksSince) {
		t.Errorf("after a restart since %v, want %v", got.DeadlocksSince, want.DeadlocksSince)
	}
	head := appendNumbers(nil, r.applied, r.applied, uint64(r.now), uint64(began), uint64(began))
	again.readHead(&reader{rest: head})
	oldest := want.Deadlocks[len(want.Deadlocks)-1].Time
	if got := again.read(all, nil); !got.DeadlocksSince.Equal(oldest) {
		t.Errorf("after a file without that time, since %v, want the first deadlock, at %v", got.DeadlocksSince, oldest)
	}
}
