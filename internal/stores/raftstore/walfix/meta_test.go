package walfix

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
)

// writeAt overwrites the beginning of a file.
func writeAt(t *testing.T, name string, b []byte) {
	t.Helper()
	file, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
}

// smallLog opens a log whose new files are small.
func smallLog(t *testing.T, dir string) *wal.WAL {
	t.Helper()
	log, err := wal.Open(dir, wal.WithMetaStore(&metaStore{}), wal.WithSegmentFiler(newSegmentFiler(segment.NewFiler(dir, fs.New()), dir)),
		wal.WithSegmentSize(4096), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	return log
}

// crashWithFullFile simulates a crash between sealing the first segment and recording the seal. It
// returns the log's directory and the segment's last index.
func crashWithFullFile(t *testing.T) (dir string, last uint64) {
	t.Helper()
	dir = t.TempDir()
	log := smallLog(t, dir)
	before, err := os.ReadFile(filepath.Join(dir, metadb.FileName))
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); segmentsIn(t, dir) < 2; index++ {
		if err := log.StoreLog(&raft.Log{Index: index, Data: fmt.Append(nil, "entry ", index)}); err != nil {
			t.Fatal(err)
		}
	}
	log.Close()
	names, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	// The second file is created in the background, so it may or may not contain the last entry. Its
	// name starts with its first index.
	var next uint64
	if _, err := fmt.Sscanf(filepath.Base(names[1]), "%d-", &next); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(names[1]); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, metadb.FileName), before, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir, next - 1
}

func segmentsIn(t *testing.T, dir string) int {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	return len(names)
}

// changeFirstFile applies change to the log's first segment. end is the offset at which the last
// complete write ends.
func changeFirstFile(t *testing.T, dir string, change func(b []byte, end int)) {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	b, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	all, err := readCompleteWrites(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	change(b, all.end)
	writeAt(t, names[0], b)
}

// wantContinues checks that a log accepts entries after its last one, and still has them when it is reopened.
func wantContinues(t *testing.T, dir string, last uint64) {
	t.Helper()
	log := smallLog(t, dir)
	wantLog(t, log, 1, last)
	for range 100 { // over the end of another file
		last++
		if err := log.StoreLog(&raft.Log{Index: last, Data: fmt.Append(nil, "entry ", last)}); err != nil {
			t.Fatalf("entry %d: %v", last, err)
		}
	}
	log.Close()
	again := smallLog(t, dir)
	wantLog(t, again, 1, last)
	again.Close()
}

func TestLogGoesOnAfterCrashWhenFileWasFull(t *testing.T) {
	dir, last := crashWithFullFile(t)
	wantContinues(t, dir, last)
}

// The end of the write that filled the file is missing.
func TestLogGoesOnAfterCrashWhileFileWasFilled(t *testing.T) {
	dir, last := crashWithFullFile(t)
	changeFirstFile(t, dir, func(b []byte, end int) { clear(b[end-frameHeader : end]) })
	wantContinues(t, dir, last-1)
}

// Checking a full file takes little memory: a log may have ten of them, of 64 MiB each.
func TestFullFileIsNotReadIntoMemory(t *testing.T) {
	dir := t.TempDir()
	log, err := wal.Open(dir, wal.WithSegmentSize(8<<20), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); segmentsIn(t, dir) < 2; index++ {
		if err := log.StoreLog(&raft.Log{Index: index, Data: bytes.Repeat([]byte("x"), 256<<10)}); err != nil {
			t.Fatal(err)
		}
	}
	log.Close()
	known := &metaStore{}
	state, err := known.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer known.Close()
	files := newSegmentFiler(segment.NewFiler(dir, fs.New()), dir)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	opened, err := files.Open(state.Segments[0])
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	if took := after.TotalAlloc - before.TotalAlloc; took > 4<<20 {
		t.Errorf("opening the log took %d bytes of memory", took)
	}
}

func TestDamagedFullFileStopsStart(t *testing.T) {
	dir, last := crashWithFullFile(t)
	wantContinues(t, dir, last)
	changeFirstFile(t, dir, func(b []byte, end int) { b[end-12] ^= 1 }) // in its last write
	_, err := wal.Open(dir, wal.WithMetaStore(&metaStore{}), wal.WithSegmentFiler(newSegmentFiler(segment.NewFiler(dir, fs.New()), dir)))
	if err == nil || !strings.Contains(err.Error(), "is damaged after byte") {
		t.Errorf("opened: %v", err)
	}
}

// The test damages each byte in turn: in frames, in raft's metadata and in commands. The log must find the writes after it.
func TestDamageAnywhereBeforeLastWriteIsFound(t *testing.T) {
	dir := t.TempDir()
	log, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); index <= 4; index++ {
		if err := store(log, index); err != nil {
			t.Fatal(err)
		}
	}
	log.Close()
	names, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	complete, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	complete = complete[:64<<10]
	last := bytes.Index(complete, []byte("entry 4")) - 64 // before the last write, or early in it
	for at := range last {
		complete[at] ^= 1
		if all, err := readCompleteWrites(bytes.NewReader(complete)); err != nil || !hasCompleteWrite(complete[all.end:]) {
			t.Fatalf("byte %d of %d: %v, and nothing behind %d", at, last, err, all.end)
		}
		complete[at] ^= 1
	}
}

// Whole blocks of a disk may be lost, and read as zeros.
func TestLargeHoleIsDamage(t *testing.T) {
	dir := t.TempDir()
	log, err := wal.Open(dir, wal.WithSegmentSize(8<<20), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); index <= 24; index++ {
		if err := log.StoreLog(&raft.Log{Index: index, Data: bytes.Repeat([]byte("x"), 128<<10)}); err != nil {
			t.Fatal(err)
		}
	}
	log.Close()
	names, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	complete, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	clear(complete[4<<10 : 5<<19])
	writeAt(t, names[0], complete)
	if _, err := Open(dir, slog.New(slog.DiscardHandler), hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "is damaged after byte") {
		t.Errorf("opened: %v", err)
	}
}
