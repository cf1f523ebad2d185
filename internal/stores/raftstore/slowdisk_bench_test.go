package raftstore

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/stores/raftstore/disk"
)

// BenchmarkSlowDisk measures lock+unlock pairs on a disk that takes several milliseconds per write.
// It alternates between two configurations: with entryPause, and with entries that never pause.
// Each client waits a moment before its next request, to simulate network latency.
func BenchmarkSlowDisk(b *testing.B) {
	for _, write := range []time.Duration{3 * time.Millisecond, 10 * time.Millisecond} {
		for _, n := range crowds {
			b.Run(fmt.Sprintf("write=%s/clients=%d", write, n), func(b *testing.B) {
				pausing, never := openSlow(b, write, false), openSlow(b, write, true)
				var with, without time.Duration
				const round = 20
				for b.Loop() {
					with += crowd(n, round, func(i int) { pair(b, pausing, fmt.Sprint(i)) })
					without += crowd(n, round, func(i int) { pair(b, never, fmt.Sprint(i)) })
				}
				pairs := float64(b.N * n * round)
				b.ReportMetric(pairs/with.Seconds(), "pairs/s")
				b.ReportMetric(pairs/without.Seconds(), "without/s")
				b.ReportMetric(without.Seconds()/with.Seconds(), "gain")
			})
		}
	}
}

func openSlow(b *testing.B, write time.Duration, neverPause bool) *Store {
	b.Helper()
	s, err := Open(b.Context(), Options{
		Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler), neverPause: neverPause,
		openStorage: func(o disk.Options) (disk.Storage, error) {
			storage, err := disk.OpenStorage(o)
			storage.Logs = slowLog{storage.Logs, write}
			return storage, err
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { s.Close() })
	return s
}

// slowLog takes longer for each write.
type slowLog struct {
	raft.LogStore
	write time.Duration
}

func (l slowLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l slowLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(l.write)
	return l.LogStore.StoreLogs(entries)
}

const roundTrip = 100 * time.Microsecond

// pair locks a key and unlocks it.
func pair(b *testing.B, s *Store, name string) {
	grant, err := s.Lock(b.Context(), holdfast.LockRequest{UID: name, Keys: holdfast.Keys(name), Exp: time.Minute})
	time.Sleep(roundTrip)
	if err == nil {
		_, err = s.Unlock(b.Context(), holdfast.UnlockRequest{UID: name, Tokens: grant.Tokens})
	}
	if err != nil {
		b.Error(err)
	}
	time.Sleep(roundTrip)
}
