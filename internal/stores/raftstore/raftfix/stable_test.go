package raftfix

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
)

// fullUntil is a disk that is full until a given time.
type fullUntil struct {
	raft.StableStore
	until time.Time
}

func (f fullUntil) SetUint64(key []byte, value uint64) error {
	if time.Now().Before(f.until) {
		return syscall.ENOSPC
	}
	return f.StableStore.SetUint64(key, value)
}

func TestTermIsWrittenOnceDiskHasRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		inner := raft.NewInmemStore()
		s := stableStore{StableStore: fullUntil{inner, time.Now().Add(time.Minute)}, closing: t.Context(), logger: slog.New(slog.DiscardHandler)}
		if err := s.SetUint64([]byte("CurrentTerm"), 7); err != nil {
			t.Fatal(err)
		}
		if got, err := inner.GetUint64([]byte("CurrentTerm")); err != nil || got != 7 {
			t.Fatal(got, err)
		}
	})
}

// A store with a full disk must still close.
func TestWritingTermEndsWithStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := stableStore{StableStore: fullUntil{raft.NewInmemStore(), time.Now().Add(time.Hour)}, closing: ctx, logger: slog.New(slog.DiscardHandler)}
		done := make(chan struct{})
		go func() {
			defer close(done) // as raft does
			s.SetUint64([]byte("CurrentTerm"), 7)
			t.Error("SetUint64 returned before it had written the term")
		}()
		time.AfterFunc(time.Minute, cancel)
		<-done
	})
}
