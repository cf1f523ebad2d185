package walfix

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"holdfast/internal/platform/durable"
	"holdfast/internal/test/raftsim"
)

// A lock is acknowledged as soon as its entry has been written, so the write must include a sync.
// Killing the process loses no writes, so only a power failure would reveal a missing sync.
func TestEachEntryIsSyncedBeforeItCountsAsWritten(t *testing.T) {
	dir := t.TempDir()
	var synced []byte // the beginning of the file that was synced last
	sync := durable.SyncData
	defer func() { durable.SyncData = sync }()
	durable.SyncData = func(file *os.File) error {
		synced = make([]byte, 64<<10)
		_, err := file.ReadAt(synced, 0)
		return errors.Join(err, sync(file))
	}
	index := uint64(0)
	for range 2 { // the second process continues the file of the first one
		log, err := Open(dir, slog.New(slog.DiscardHandler), hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			index++
			if err := store(log.WAL, index); err != nil {
				t.Fatal(err)
			}
			if !bytes.Contains(synced, fmt.Append(nil, "entry ", index)) {
				t.Errorf("entry %d counts as written, but was not synced", index)
			}
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// New files must be written even where directories cannot be synced. In this test, the directory cannot be synced because it was
// renamed.
func TestFilesAreWrittenWhereDirectoriesAreNotSynced(t *testing.T) {
	for _, files := range []struct {
		types.VFS
		needDir bool
	}{{fs.New(), true}, {unsyncedFiles{fs.New()}, false}} {
		dir := filepath.Join(t.TempDir(), "log")
		moved := dir + "-moved"
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		file, err := zeroedFiles{files}.Create(dir, "a", 4096)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if err := os.Rename(dir, moved); err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt([]byte("one"), 0); err != nil {
			t.Error(err)
		}
		if err := file.Sync(); (err != nil) != files.needDir {
			t.Errorf("%T: %v", files.VFS, err)
		}
		if b, err := os.ReadFile(filepath.Join(moved, "a")); err != nil || len(b) != 4096 || string(b[:3]) != "one" {
			t.Errorf("%T: %d bytes, %v", files.VFS, len(b), err)
		}
		if err := files.Delete(moved, "a"); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(moved, "a")); !os.IsNotExist(err) {
			t.Errorf("%T: %v", files.VFS, err)
		}
	}
}

// The time of the last change of a file need not be on disk, whichever process has created it. See [durable.SyncData].
func TestOnlyContentOfLogIsSynced(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells them apart")
	}
	dir := t.TempDir()
	s := raftsim.WatchSyncs(t)
	for _, open := range []func() (types.WritableFile, error){
		func() (types.WritableFile, error) { return logFiles().Create(dir, "a", 4096) },
		func() (types.WritableFile, error) { return logFiles().OpenWriter(dir, "a") },
	} {
		s.Names = nil
		file, err := open()
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := file.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		if file.Close(); !slices.Equal(s.Names, []string{dir}) {
			t.Errorf("synced as a whole: %q, want only the directory", s.Names)
		}
	}
}

// After a power cut, the rest of a torn write could return, and look like a complete write.
func TestZeroedRangeIsSynced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := raftsim.WatchSyncs(t)
	if err := zeroRange(path, 0, 4); err != nil || !slices.Equal(s.Names, []string{path}) {
		t.Errorf("zeroed: %v, and synced: %q", err, s.Names)
	}
}
