package walfix

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"holdfast/internal/platform/durable"
	"holdfast/internal/test/raftsim"
)

// faultyFiles are files on a disk on which writes or syncs can fail.
type faultyFiles struct {
	types.VFS
	write, sync bool // fails
}

func (f *faultyFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.VFS.Create(dir, name, size)
	return &faultyFile{file, f}, err
}

func (f *faultyFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	return &faultyFile{file, f}, err
}

type faultyFile struct {
	types.WritableFile
	files *faultyFiles
}

func (f *faultyFile) WriteAt(b []byte, offset int64) (int, error) {
	if f.files.write {
		n, _ := f.WritableFile.WriteAt(b[:len(b)/2], offset) // as far as there was room
		return n, syscall.ENOSPC
	}
	return f.WritableFile.WriteAt(b, offset)
}

func (f *faultyFile) Sync() error {
	if f.files.sync {
		return syscall.EIO
	}
	return f.WritableFile.Sync()
}

// A write fails while the end of the log is dropped.
func TestLogGoesOnAfterSealThatFailed(t *testing.T) {
	for name, fail := range map[string]func(*faultyFiles, bool){
		"to write": func(f *faultyFiles, fails bool) { f.write = fails },
		"to sync":  func(f *faultyFiles, fails bool) { f.sync = fails },
	} {
		for _, again := range []bool{false, true} { // the end is dropped after all
			t.Run(name, func(t *testing.T) {
				dir := t.TempDir()
				files := &faultyFiles{VFS: logFiles()}
				open := func() *wal.WAL {
					log, err := wal.Open(dir, wal.WithMetaStore(&metaStore{}), wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(1<<20),
						wal.WithSegmentFiler(newSegmentFiler(segment.NewFiler(dir, zeroedFiles{files}), dir)))
					if err != nil {
						t.Fatal(err)
					}
					return log
				}
				log := open()
				for index := uint64(1); index <= 10; index++ {
					if err := store(log, index); err != nil {
						t.Fatal(err)
					}
				}
				fail(files, true)
				for range 2 {
					if err := log.DeleteRange(8, 10); err == nil {
						t.Fatal("the end is dropped, although the disk fails")
					}
				}
				fail(files, false)
				last := uint64(10)
				if again {
					if err := log.DeleteRange(8, 10); err != nil {
						t.Fatal(err)
					}
					last = 7
				}
				for range 3 {
					last++
					if err := store(log, last); err != nil {
						t.Fatal(err)
					}
				}
				wantLog(t, log, 1, last)
				log.Close()
				log = open()
				defer log.Close()
				wantLog(t, log, 1, last)
			})
		}
	}
}

// A file is full, and the metadata about the next file cannot be written.
func TestLogGoesOnAfterItsMetadataCouldNotBeWritten(t *testing.T) {
	dir := t.TempDir()
	var full atomic.Bool
	refused := make(chan struct{}, 1)
	closing, stop := context.WithCancel(t.Context())
	known := &metaStore{closing: closing, logger: slog.New(slog.DiscardHandler)}
	known.write = func(state types.PersistentState) error {
		if full.Load() {
			select {
			case refused <- struct{}{}:
			default:
			}
			return syscall.ENOSPC
		}
		return known.BoltMetaDB.CommitState(state)
	}
	open := func(known types.MetaStore) *wal.WAL {
		log, err := wal.Open(dir, wal.WithMetaStore(known), wal.WithSegmentSize(4096), wal.WithLogger(hclog.NewNullLogger()),
			wal.WithSegmentFiler(newSegmentFiler(segment.NewFiler(dir, zeroedFiles{logFiles()}), dir)))
		if err != nil {
			t.Fatal(err)
		}
		return log
	}
	log := open(known)
	full.Store(true)
	stored := make(chan error)
	const last = 500 // many files
	go func() {
		for index := uint64(1); index <= last; index++ {
			if err := store(log, index); err != nil {
				stored <- err
				return
			}
		}
		stored <- nil
	}()
	<-refused
	<-refused // again: it is repeated
	select {
	case err := <-stored:
		t.Fatalf("the log continues without metadata: %v", err)
	default:
	}
	if !known.retrying.Load() {
		t.Error("WaitsForRoom does not report the full disk")
	}
	full.Store(false)
	if err := <-stored; err != nil {
		t.Fatal(err)
	}
	wantLog(t, log, 1, last)

	log.Close()
	full.Store(true) // for good: that does not hold up a store that closes
	stop()
	sealed := types.PersistentState{Segments: []types.SegmentInfo{{ID: known.tail, SealTime: time.Now()}}}
	if err := known.CommitState(sealed); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("written on a full disk: %v", err)
	}
	log = open(&metaStore{})
	defer log.Close()
	wantLog(t, log, 1, last)
}

// The first attempt to sync the directory fails, so there must be a second one.
func TestDirectoryOfNewLogFileIsSyncedUntilItSucceeds(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	s := raftsim.WatchSyncs(t)
	s.Fails = func(name string) bool { return name == dir }
	file, err := zeroedFiles{logFiles()}.Create(dir, "a", 4096)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for range 2 {
		if err := file.Sync(); !errors.Is(err, raftsim.ErrNotSynced) && durable.SyncsDirs {
			t.Errorf("Sync succeeds although the directory was not synced: %v", err)
		}
	}
	s.Fails = func(string) bool { return false }
	for range 3 {
		if err := file.Sync(); err != nil {
			t.Error(err)
		}
	}
	if n := len(s.Names); n != 3 && durable.SyncsDirs {
		t.Errorf("the directory was synced %d times, want 3", n)
	}
}
