package raftstore

import (
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/raftsim"
)

// The port for the other nodes is in use. A directory that belongs to a node of a cluster cannot be opened as a single node.
func TestFailedStartLeavesDirectoryOfSingleNode(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	s.Close()

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	n := newNode(t, "a", dir)
	n.options.Node.PeerListen = taken.Addr().String()
	if started, err := openStore(t.Context(), n.options); err == nil || !strings.Contains(err.Error(), "cannot listen for the other nodes") {
		if err == nil {
			started.Close()
		}
		t.Fatalf("a node whose port is in use: %v", err)
	}

	if locked, err := open(t, dir).Check(t.Context(), []string{"x"}); err != nil || !locked {
		t.Fatalf("as a single node again: %t %v", locked, err)
	}
}

// The first start has written the term, but not the first entry.
func TestFailedFirstStartIsRepeated(t *testing.T) {
	full, dir := &badDisk{}, t.TempDir()
	full.full.Store(true)
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), openStorage: full.storage})
	if err == nil {
		s.Close()
		t.Fatal("started on a full disk")
	}
	lock(t, open(t, dir), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
}

func TestMissingLogStopsStart(t *testing.T) {
	dir, _ := made(t, 1)
	if err := os.Remove(segmentOf(t, dir)); err != nil {
		t.Fatal(err)
	}
	wantDamaged(t, dir, "no log")
}

func TestSlowStartIsLogged(t *testing.T) {
	for reads, want := range map[time.Duration]int{time.Millisecond: 0, time.Minute: 1} {
		bubble.Test(t, func(t *testing.T) {
			log, memory := new(logtest.Log), raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
			s, err := openStore(t.Context(), Options{
				Dir: "large", Logger: slog.New(slog.NewTextHandler(log, nil)),
				openStorage: func(options disk.Options) (disk.Storage, error) {
					time.Sleep(reads)
					return storage(memory)(options)
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if said := strings.Count(log.String(), `msg="reading the state from disk" dir=large`); said != want {
				t.Errorf("after %v of reading: %d lines, want %d", reads, said, want)
			}
		})
	}
}
