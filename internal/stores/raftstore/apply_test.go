package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/test/bubble"
)

// slowSink takes a second for each write.
type slowSink struct {
	bytes.Buffer
	pieces int
}

func (s *slowSink) Write(piece []byte) (int, error) {
	time.Sleep(time.Second)
	s.pieces++
	return s.Buffer.Write(piece)
}

func (*slowSink) ID() string    { return "slow" }
func (*slowSink) Cancel() error { return nil }
func (*slowSink) Close() error  { return nil }

// Writing a snapshot uses the disk and a processor for at most half of the time.
func TestSnapshotIsWrittenAtHalfSpeed(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		held := table.New(0)
		for i := range 5000 {
			held.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys(fmt.Sprint("key-", i)), Exp: time.Hour})
		}
		began := time.Now()
		sink := &slowSink{}
		if err := (snapshot{held.Snapshot(), func(int64) {}, func() {}}).Persist(sink); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); sink.pieces < 2 || took != time.Duration(2*sink.pieces)*time.Second {
			t.Errorf("%d pieces took %v", sink.pieces, took)
		}
		if read, err := table.ReadSnapshot(&sink.Buffer); err != nil || read.Holds() != 5000 {
			t.Errorf("the snapshot has %v holds, %v", read.Holds(), err)
		}
	})
}

// fullSink is full before the end of a snapshot.
type fullSink struct{ slowSink }

func (*fullSink) Close() error { return syscall.ENOSPC }

// Raft would drop the entries of an unfinished snapshot.
func TestSnapshotThatCannotBeFinishedDoesNotCount(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		covered := false
		err := (snapshot{table.New(0).Snapshot(), func(int64) { covered = true }, func() {}}).Persist(&fullSink{})
		if err != syscall.ENOSPC || covered {
			t.Errorf("%v, and it counts: %v", err, covered)
		}
	})
}

// An entry of another process may have the same number as one of this process.
func TestEntryOfAnotherProcessIsDecoded(t *testing.T) {
	asking := func(uid string) []*proposal {
		cmd := table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour}
		return []*proposal{{cmd: cmd, done: make(chan *outcome, 1)}}
	}
	s := &Store{engine: engine.New(0), disk: &disk.Disk{Process: 1}}
	own := newPendingEntry(7, asking("own"), func() {})
	s.entries.Store(own.number, own)
	another := &Store{disk: &disk.Disk{Process: 2}}
	stateMachine{s}.Apply(&raft.Log{Data: another.encode(newPendingEntry(7, asking("another"), nil))})
	if own.claimed.Load() {
		t.Error("the command of this process was answered")
	}
	var kept bytes.Buffer
	s.engine.Snapshot().WriteTo(&kept)
	if after, err := table.ReadSnapshot(&kept); err != nil || after.Holds() != 1 || !after.AnyHeld([]string{"x"}) {
		t.Error("the command of the other process was not applied:", err)
	} else {
		after.Snapshot().EachHold(func(h *holdfast.Hold) {
			if h.UID != "another" {
				t.Errorf("%s holds the key", h.UID)
			}
		})
	}
}

// The start must fail with a message, and not panic.
func TestUnreadableEntryStopsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := open(t, dir).Close(); err != nil {
		t.Fatal(err)
	}
	kept, err := disk.OpenStorage(disk.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	last, err := kept.Logs.LastIndex()
	if err == nil {
		err = kept.Logs.StoreLogs([]*raft.Log{{Index: last + 1, Term: 2, Type: raft.LogCommand, Data: []byte{disk.EntryVersion + byte(table.KnownLevel) + 1}}})
	}
	if err = errors.Join(err, kept.Close()); err != nil {
		t.Fatal(err)
	}
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		s.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "a newer version of holdfast") {
		t.Errorf("opened: %v", err)
	}
}
