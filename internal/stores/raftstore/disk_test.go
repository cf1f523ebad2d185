package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
	"holdfast/internal/test/raftsim"
)

// made creates a data directory with n holds, each in its own entry, and returns their tokens.
func made(t *testing.T, n int) (dir string, tokens []holdfast.Token) {
	dir = t.TempDir()
	s := open(t, dir)
	for i := range n {
		grant := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(fmt.Sprint("k", i)), Exp: time.Hour})
		tokens = append(tokens, grant.Tokens...)
	}
	s.Close()
	return dir, tokens
}

func segmentOf(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "log", "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	return files[0]
}

func copyDir(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

// ends returns the offset at which the data in a log file ends.
func ends(t *testing.T, dir string) int {
	t.Helper()
	b, err := os.ReadFile(segmentOf(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	return len(bytes.TrimRight(b, "\x00"))
}

// A crash in the middle of a write leaves any part of the last record. Its end may be missing or, since a disk may write in any
// order, its beginning. The store must keep the records before it, and continue.
func TestTornTailIsRemoved(t *testing.T) {
	racetest.Skip(t)
	needs.Long(t)
	dir := t.TempDir()
	s := open(t, dir)
	var tokens []holdfast.Token
	for i := range 4 {
		tokens = append(tokens, lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(fmt.Sprint("k", i)), Exp: time.Hour}).Tokens...)
	}
	// Records are aligned to 8 bytes, and the checksum of the previous one may end in zeros.
	begin := (ends(t, dir) + 7) / 8 * 8
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k4"), Exp: time.Hour})
	s.Close()
	end := ends(t, dir)
	whole, err := os.ReadFile(segmentOf(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	if end-begin < 50 {
		t.Fatalf("the last record seems to be at %d to %d", begin, end)
	}
	// Copy the directory without the log, which is large and mostly empty.
	empty := copyDir(t, dir)
	if err := os.Remove(segmentOf(t, empty)); err != nil {
		t.Fatal(err)
	}
	torn := tornLog{dir: empty, name: filepath.Base(segmentOf(t, dir)), size: int64(len(whole)), tokens: tokens}
	for cut := begin + 1; cut < end; cut++ {
		torn.open(t, fmt.Sprintf("the last %d bytes of %d", end-cut, end-begin), whole[:cut])
	}
	for cut := begin + 8; cut < end; cut += 8 {
		torn.open(t, fmt.Sprintf("the first %d bytes of %d", cut-begin, end-begin),
			slices.Concat(whole[:begin], make([]byte, cut-begin), whole[cut:end]))
	}
}

// tornLog is a data directory with a log that a crash has torn.
type tornLog struct {
	dir, name string
	size      int64
	tokens    []holdfast.Token // the holds that had been acknowledged by then
}

// open opens a store with this log, and checks its holds.
func (l tornLog) open(t *testing.T, what string, data []byte) {
	t.Run(what, func(t *testing.T) {
		t.Parallel()
		l.check(t, what, data)
	})
}

func (l tornLog) check(t *testing.T, what string, data []byte) {
	to := copyDir(t, l.dir)
	defer os.RemoveAll(to)
	name := filepath.Join(to, "log", l.name)
	if err := errors.Join(os.WriteFile(name, data, 0o600), os.Truncate(name, l.size)); err != nil {
		t.Fatal(err)
	}
	var said logtest.Log
	s, err := openStore(t.Context(), Options{Dir: to, Logger: slog.New(slog.NewTextHandler(&said, nil))})
	if err != nil {
		t.Fatalf("without %s: %v", what, err)
	}
	defer s.Close()
	if !strings.Contains(said.String(), "the log ends in a write that was interrupted by a crash") {
		t.Errorf("without %s: the log lines are %q", what, said.String())
	}
	for i, token := range l.tokens {
		state, err := s.Get(t.Context(), token.Key)
		if err != nil || len(state.Holders) != 1 || state.Holders[0].Version != token.Version {
			t.Errorf("without %s: hold %d: %+v %v", what, i, state, err)
		}
	}
	grant := lock(t, s, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("new"), Exp: time.Hour})
	if last := l.tokens[len(l.tokens)-1]; grant.Tokens[0].Version <= last.Version {
		t.Errorf("without %s: version %d after %d", what, grant.Tokens[0].Version, last.Version)
	}
}

func TestWholeLogIsNotReportedAsTorn(t *testing.T) {
	t.Parallel()
	dir, _ := made(t, 5)
	var said logtest.Log
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(&said, nil))})
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if strings.Contains(said.String(), "interrupted by a crash") {
		t.Fatalf("the log lines are %q", said.String())
	}
}

func TestDamagedEntryStopsStart(t *testing.T) {
	t.Parallel()
	dir, _ := made(t, 5)
	name := segmentOf(t, dir)
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[bytes.Index(b, []byte("k1"))] ^= 1
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), "restore a backup") {
		t.Fatalf("opened over a damaged log: %v", err)
	}
}

func TestDamagedSnapshotStopsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("needle"), Exp: time.Hour})
	if err := s.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	s.Close()
	files, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	b[bytes.Index(b, []byte("needle"))] ^= 1
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), "restore a backup") {
		t.Fatalf("opened over a damaged snapshot: %v", err)
	}
}

// A process was killed while it wrote a snapshot.
func TestUnfinishedSnapshotIsRemoved(t *testing.T) {
	t.Parallel()
	dir, _ := made(t, 1)
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, raftfix.Logger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 2, 2, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write([]byte("the beginning")); err != nil {
		t.Fatal(err)
	}
	open(t, dir)
	if left, err := os.ReadDir(filepath.Join(dir, "snapshots")); err != nil || len(left) > 0 {
		t.Errorf("the directory of snapshots has %v, %v", left, err)
	}
}

// badDisk is a log store whose writes the test can make fail or stall.
type badDisk struct {
	raft.LogStore
	full  atomic.Bool
	stall chan struct{} // writes wait for it to be closed; nil for none
	stuck atomic.Bool
	waits atomic.Bool // failed writes are repeated until there is space
}

// IsMonotonic tells raft that the log has no gaps.
func (d *badDisk) IsMonotonic() bool { return true }

func (d *badDisk) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

func (d *badDisk) StoreLogs(logs []*raft.Log) error {
	if d.full.Load() {
		return &os.PathError{Op: "write", Path: "log", Err: syscall.ENOSPC}
	}
	if d.stuck.Load() {
		<-d.stall
	}
	return d.LogStore.StoreLogs(logs)
}

// storage opens a data directory and wraps its log in d.
func (d *badDisk) storage(options disk.Options) (disk.Storage, error) {
	kept, err := disk.OpenStorage(options)
	d.LogStore, kept.Logs = kept.Logs, d
	kept.WaitingForSpace = d.waits.Load
	return kept, err
}

// stallAfterEntries makes the next write stall. It first waits for earlier entries, which may still
// be listed as in flight after their responses.
func (d *badDisk) stallAfterEntries(t *testing.T, s *Store) {
	t.Helper()
	eventually(t, func() bool { return entriesOf(s) == 0 })
	d.stuck.Store(true)
}

// entriesOf returns the number of entries in flight.
func entriesOf(s *Store) (n int) {
	s.entries.Range(func(any, any) bool { n++; return true })
	return n
}

func openOn(t *testing.T, d *badDisk, patience time.Duration) *Store {
	s, err := openStore(t.Context(), Options{
		Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Timeout: patience,
		GracePeriod: time.Second, openStorage: d.storage,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestFullDiskRefusesAndRecovers(t *testing.T) {
	t.Parallel()
	d := &badDisk{}
	s := openOn(t, d, 0)
	kept := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	d.full.Store(true)
	for range 20 {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("y"), Exp: time.Hour})
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Fatalf("answer: %v", err)
		}
	}
	d.full.Store(false)
	for end := time.Now().Add(30 * time.Second); ; {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("z"), Exp: time.Hour})
		if err == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("did not recover: %v", err)
		}
		time.Sleep(time.Millisecond)
	}
	state, err := s.Get(t.Context(), "x")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].Version != kept.Tokens[0].Version {
		t.Fatal(state, err)
	}
}

func TestStalledDiskEndsTheStore(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	d := &badDisk{stall: make(chan struct{})}
	s := openOn(t, d, 2*time.Second) // the requests must be in flight at the same time
	defer close(d.stall)             // before the store is closed
	answers := make(chan error)
	ask := func(key string) {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(key), Exp: time.Hour})
		answers <- err
	}
	d.stallAfterEntries(t, s)
	for i, key := range []string{"x", "y"} {
		go ask(key)
		eventually(t, func() bool { return entriesOf(s) == i+1 })
	}
	go ask("z") // which has not been given to raft
	unknown := 0
	for range 3 {
		refusal, ok := errors.AsType[*holdfast.Error](<-answers)
		if !ok || refusal.Code != holdfast.CodeUnavailable {
			t.Fatalf("answer: %v", refusal)
		}
		if refusal.OutcomeUnknown {
			unknown++
		}
	}
	if unknown != 2 {
		t.Errorf("%d outcomes are unknown, not 2", unknown)
	}
	if err := <-s.Failed(); err == nil {
		t.Fatal("Failed has no reason")
	}
	if s.Ready(t.Context()) == nil {
		t.Fatal("the store is ready although its disk has stalled")
	}
}

// A single node serves reads while it waits for disk space.
func TestSingleNodeWaitsForDiskSpace(t *testing.T) {
	t.Parallel()
	const patience = 50 * time.Millisecond
	d := &badDisk{stall: make(chan struct{})}
	s := openOn(t, d, patience)
	d.waits.Store(true)
	d.stuck.Store(true)
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour}); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Errorf("a lock on a full disk: %v", err)
	}
	select {
	case err := <-s.Failed():
		t.Errorf("the store ends: %v", err)
	case <-time.After(10 * patience):
	}
	if _, err := s.Check(t.Context(), []string{"x"}); err != nil {
		t.Errorf("a read on a full disk: %v", err)
	}
	close(d.stall)
	eventually(t, func() bool {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("y"), Exp: time.Hour})
		return err == nil
	})
}

// A client disconnects while the disk stalls. Its request must leave the queue when the disk works again.
func TestWaiterLeavesQueueWhileDiskStalls(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	d := &badDisk{stall: make(chan struct{})}
	s := openOn(t, d, 500*time.Millisecond)
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan error)
	go func() {
		_, err := s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		left <- err
	}()
	eventually(t, func() bool { return s.Stats().Waiters == 1 })
	d.stallAfterEntries(t, s)
	unknown := make(chan error)
	for i := range maxPendingEntries { // later commands have to wait in the queue
		go func() {
			_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "c", Keys: holdfast.Keys(fmt.Sprint(i)), Exp: time.Hour})
			unknown <- err
		}()
		eventually(t, func() bool { return entriesOf(s) == i+1 })
	}
	leave()
	eventually(t, func() bool { return len(s.queue) == 1 })
	for range maxPendingEntries {
		<-unknown
	}
	d.stuck.Store(false)
	close(d.stall)
	if err := <-left; err == nil {
		t.Error("b was granted the key that a holds")
	}
	eventually(t, func() bool { return s.Stats().Waiters == 0 })
}

// Unlike the disk of a leader, that of a follower delays no request.
func TestStalledDiskDoesNotEndFollower(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		follower := w.nodes[(leader.index+1)%3]
		well := follower.onDisk(func(d *raftsim.Disk) { d.MaxWrite = 25 * time.Second }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
		raise := table.Command{Op: table.RaiseVersion, Floor: leader.running().engine.Version() + 1000}
		if _, err := leader.running().propose(t.Context(), raise); err != nil {
			t.Error(err)
		}
		time.Sleep(5 * simPatience)
		w.mu.Lock()
		failed := w.counts["failed"]
		w.mu.Unlock()
		if failed > 0 {
			t.Error("the follower has failed")
		}
		well()
		w.eventually("it has caught up", func() bool { return follower.running().engine.Version() >= raise.Floor })
		w.end()
	})
}

// Other users of the machine must not be able to read the state, even if the data directory existed before and is readable for
// all.
func TestDataDirectoryIsPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	s := open(t, dir)
	lock(t, s, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a"), Exp: time.Hour})
	if err := s.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: %v", entry.Name(), info.Mode())
		}
	}
	if len(entries) < 3 {
		t.Errorf("the directory has only %v", entries)
	}
}
