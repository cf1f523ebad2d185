package raftfix

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// fullLog returns a log with entries 4 to 8, on a disk that fails to delete them.
func fullLog(closing context.Context) (*truncatedLog, *raftsim.Disk) {
	memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
	for index := uint64(4); index <= 8; index++ {
		memory.StoreLog(&raft.Log{Index: index})
	}
	memory.FailDeletes = true
	return &truncatedLog{LogStore: memory, closing: closing, logger: slog.New(slog.DiscardHandler)}, memory
}

func TestLogIsClearedOnceDiskHasRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log, memory := fullLog(t.Context())
		for _, some := range [][2]uint64{{4, 7}, {5, 8}, {1, 3}} {
			if err := log.DeleteRange(some[0], some[1]); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("entries %d to %d: %v", some[0], some[1], err)
			}
		}
		time.AfterFunc(time.Minute, func() { memory.Change(func(d *raftsim.Disk) { d.FailDeletes = false }) })
		if err := log.DeleteRange(4, 8); err != nil {
			t.Error(err)
		}
		if last, _ := memory.LastIndex(); last != 0 {
			t.Errorf("the cleared log has entries up to %d", last)
		}
	})
}

func TestEndOfLogIsReplacedOnceDiskHasRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log, memory := fullLog(t.Context())
		memory.FailDeletes, memory.FullAfterIndex = false, 5
		if err := log.StoreLogs([]*raft.Log{{Index: 9}}); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("entries after the end: %v", err)
		}
		if err := log.DeleteRange(6, 8); err != nil {
			t.Error(err)
		}
		began := time.Now()
		time.AfterFunc(time.Minute, func() { memory.Change(func(d *raftsim.Disk) { d.FullAfterIndex = 7 }) })
		if err := log.StoreLogs([]*raft.Log{{Index: 6}, {Index: 7}}); err != nil || time.Since(began) < time.Minute {
			t.Errorf("entries that replace others: %v after %v", err, time.Since(began))
		}
		if err := log.StoreLogs([]*raft.Log{{Index: 8}}); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("entries after the new end: %v", err)
		}
	})
}

// A store with a full disk must still close.
func TestClearingLogEndsWithStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		log, _ := fullLog(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done) // as raft does
			log.DeleteRange(4, 8)
			t.Error("DeleteRange returned before it had cleared the log")
		}()
		time.AfterFunc(time.Minute, cancel)
		<-done
	})
}
