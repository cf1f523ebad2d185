package raftstore

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/stores/raftstore/disk"
)

// A single server restarts, becomes a cluster, and is restored from a backup of that, and then from one of its data directory. The
// restored state begins a cluster again, whose nodes must not mix with those of the first one.
func TestServiceKeepsItsName(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var name string
	for range 2 {
		s := open(t, dir)
		if name == "" {
			name = s.ServiceName()
		}
		if got := s.ServiceName(); got == "" || strings.Contains(got, ".") || got != name {
			t.Fatalf("a single server: got name %q, want %q", got, name)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if other := open(t, t.TempDir()).ServiceName(); other == name {
		t.Fatalf("two services have the name %q", name)
	}

	first := newNode(t, "a", dir).start()
	second := newNode(t, "b", t.TempDir(), first).start()
	awaitVoters(t, first, second)
	if first.ServiceName() != name || second.ServiceName() != name {
		t.Fatalf("the nodes have the names %q and %q, want %q", first.ServiceName(), second.ServiceName(), name)
	}
	var backup, saved bytes.Buffer
	if err := second.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	second.stop()
	if err := BackupDir(second.options.Dir, &saved); err != nil {
		t.Fatal(err)
	}
	for _, from := range []*bytes.Buffer{&backup, &saved} {
		restored := filepath.Join(t.TempDir(), "new")
		if err := Restore(t.Context(), from, Options{Dir: restored, Logger: slog.New(slog.DiscardHandler)}); err != nil {
			t.Fatal(err)
		}
		alone := open(t, restored)
		if got := alone.ServiceName(); got != name {
			t.Errorf("after a restore: got name %q, want %q", got, name)
		}
		alone.Close()
		again := newNode(t, "a", restored).start()
		if got := again.ServiceName(); got != name {
			t.Errorf("a cluster after a restore: got name %q, want %q", got, name)
		}
		if again.members.identity.Cluster == first.members.identity.Cluster {
			t.Error("the restored cluster could mix with the first one")
		}
	}
}

// stableWithoutRoom has no room for the name of a service.
type stableWithoutRoom struct{ raft.StableStore }

func (s stableWithoutRoom) Set(key, value []byte) error {
	if string(key) == "Service" {
		return syscall.ENOSPC
	}
	return s.StableStore.Set(key, value)
}

func TestServerStartsWithoutRoomForItsName(t *testing.T) {
	dir := t.TempDir()
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), openStorage: func(options disk.Options) (disk.Storage, error) {
		storage, err := disk.OpenStorage(options)
		storage.Stable = stableWithoutRoom{storage.Stable}
		return storage, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if name := s.ServiceName(); name != "" {
		t.Errorf("got name %q, which the next start does not know", name)
	}
	s.Close()
	if open(t, dir).ServiceName() == "" {
		t.Error("the next start has given no name either")
	}
}

// Clusters created by some builds before 1.0 have names without a second part.
func TestEarlierClusterIsTheNameOfItsService(t *testing.T) {
	name, err := new(disk.Disk).Service(&disk.Identity{Cluster: "QWERTYUIOPASDFGH", ID: "a"})
	if err != nil || name != "QWERTYUIOPASDFGH" {
		t.Errorf("got %q, %v, want the name of the cluster", name, err)
	}
}
