package raftstore

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
)

var crowds = []int{1, 64, 256}

// BenchmarkDurable compares lock+unlock pairs through the store with the same number of changes written to a bare file: commands
// gathered by the same loop, one append to a preallocated file, and one fdatasync for each batch. Both run in turn, so that their
// ratio is from the same run.
func BenchmarkDurable(b *testing.B) {
	for _, n := range crowds {
		b.Run(fmt.Sprintf("goroutines=%d", n), func(b *testing.B) {
			comparePairs(b, n, open(b, b.TempDir()), newBareFile(b))
		})
	}
}

// comparePairs measures a store and a bare file with n goroutines.
func comparePairs(b *testing.B, n int, s *Store, f *bareFile) {
	ctx := b.Context()
	var store, bare time.Duration
	const round = 100
	uids := make([]string, n)
	for i := range uids {
		uids[i] = fmt.Sprint("u", i)
	}
	for b.Loop() {
		store += crowd(n, round, func(i int) {
			uid := uids[i]
			grant, err := s.Lock(ctx, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Minute})
			if err == nil {
				_, err = s.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
			}
			if err != nil {
				b.Error(err)
			}
		})
		bare += crowd(n, round, func(int) {
			f.write()
			f.write()
		})
	}
	pairs := float64(b.N * n * round)
	b.ReportMetric(pairs/store.Seconds(), "pairs/s")
	b.ReportMetric(pairs/bare.Seconds(), "bare-pairs/s")
	b.ReportMetric(bare.Seconds()/store.Seconds(), "ratio")
}

// BenchmarkLatency compares a client that locks and unlocks with sequential appends to a preallocated file, each with an
// fdatasync.
func BenchmarkLatency(b *testing.B) {
	s := open(b, b.TempDir())
	f := newBareFile(b)
	var locks, appends []time.Duration
	for b.Loop() {
		began := time.Now()
		grant := lock(b, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
		locks = append(locks, time.Since(began))
		s.Unlock(b.Context(), holdfast.UnlockRequest{UID: "a", Tokens: grant.Tokens})
		began = time.Now()
		f.append(1)
		appends = append(appends, time.Since(began))
	}
	p50 := func(d []time.Duration) float64 {
		slices.Sort(d)
		return float64(d[len(d)/2].Nanoseconds()) / 1000
	}
	b.ReportMetric(p50(locks), "lock-p50-µs")
	b.ReportMetric(p50(appends), "append-p50-µs")
	b.ReportMetric(p50(locks)/p50(appends), "ratio")
}

// crowd runs n goroutines, each of which calls do several times.
func crowd(n, times int, do func(i int)) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			for range times {
				do(i)
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

// bareFile is the baseline for benchmarks: it does only the disk writes that any durable service
// needs.
type bareFile struct {
	file      *os.File
	at        int64
	queue     chan chan struct{}
	followers *followers // nil for none
}

const (
	recordSize = 64
	fileSize   = 64 << 20
)

func newBareFile(b *testing.B) *bareFile { return newReplicatedFile(b, nil) }

func newReplicatedFile(b *testing.B, with *followers) *bareFile {
	file, err := os.Create(filepath.Join(b.TempDir(), "bare"))
	if err != nil {
		b.Fatal(err)
	}
	if _, err := file.Write(make([]byte, fileSize)); err != nil {
		b.Fatal(err)
	}
	file.Sync()
	f := &bareFile{file: file, queue: make(chan chan struct{}, 4096), followers: with}
	var done sync.WaitGroup
	done.Go(f.loop)
	b.Cleanup(func() {
		close(f.queue)
		done.Wait()
		file.Close()
	})
	return f
}

func (f *bareFile) write() {
	done := make(chan struct{})
	f.queue <- done
	<-done
}

func (f *bareFile) loop() {
	for first := range f.queue {
		batch := []chan struct{}{first}
		for more := true; more && len(batch) < maxEntryCommands; {
			select {
			case next, ok := <-f.queue:
				if more = ok; ok {
					batch = append(batch, next)
				}
			default:
				more = false
			}
		}
		f.append(len(batch))
		for _, done := range batch {
			close(done)
		}
	}
}

func (f *bareFile) append(records int) {
	size := int64(records * recordSize)
	if f.at+size > fileSize {
		f.at = 0
	}
	batch := make([]byte, size)
	f.followers.send(batch)
	f.file.WriteAt(batch, f.at)
	fdatasync(f.file)
	f.followers.await()
	f.at += size
}

// BenchmarkSnapshotUnderLoad measures the p99 of a lock in a table with a million holds, while snapshots are written all the
// time, and without snapshots. With -short, there are 10,000 holds.
func BenchmarkSnapshotUnderLoad(b *testing.B) {
	const owners = 16
	holds := 1_000_000
	if testing.Short() {
		holds = 10_000
	}
	s := open(b, b.TempDir())
	keys := make([]holdfast.Ask, holdfast.MaxKeys)
	for i := 0; i < holds; i += len(keys) {
		for k := range keys {
			keys[k].Key = fmt.Sprintf("order/%07d", i+k)
		}
		lock(b, s, holdfast.LockRequest{UID: fmt.Sprint("svc-", i), Keys: slices.Clone(keys), Exp: time.Hour})
	}
	locks := func(rounds int) []time.Duration {
		var mu sync.Mutex
		var all []time.Duration
		crowd(owners, rounds, func(i int) {
			uid := fmt.Sprint("u", i)
			began := time.Now()
			grant := lock(b, s, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Minute})
			took := time.Since(began)
			s.Unlock(b.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
			mu.Lock()
			all = append(all, took)
			mu.Unlock()
		})
		return all
	}
	var without, with []time.Duration
	for b.Loop() {
		without = append(without, locks(500)...)
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				default:
					s.raft.Snapshot().Error()
				}
			}
		}()
		with = append(with, locks(500)...)
		close(stop)
		<-stopped
	}
	p99 := func(d []time.Duration) float64 {
		slices.Sort(d)
		return float64(d[len(d)*99/100].Microseconds())
	}
	b.ReportMetric(p99(without), "p99-µs")
	b.ReportMetric(p99(with), "p99-during-µs")
	b.ReportMetric(p99(with)/p99(without), "ratio")
}

// BenchmarkRestart measures the time to open a data directory after 20,000 lock+unlock pairs, after 10 and 100 times as many, and
// with a million holds; with -short, after a thousandth of that. For the holds, bare-ms is the time to read their keys and owners
// from a file into a map, and to sort them by both.
func BenchmarkRestart(b *testing.B) {
	owners, least := 2048, 20_000 // enough owners to fill the entries
	if testing.Short() {
		owners, least = 2, 20
	}
	for _, times := range []int{1, 10, 100} {
		b.Run(fmt.Sprintf("%dx", times), func(b *testing.B) {
			dir := b.TempDir()
			s := open(b, dir)
			crowd(owners, times*least/owners, func(i int) {
				uid := fmt.Sprint("u", i)
				grant := lock(b, s, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Minute})
				if _, err := s.Unlock(b.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
					b.Error(err)
				}
			})
			restart(b, s, dir)
		})
	}
	b.Run("holds", func(b *testing.B) {
		dir := b.TempDir()
		s := open(b, dir)
		var mu sync.Mutex
		var lines []byte
		crowd(owners, 50*least/owners/holdfast.MaxKeys+1, func(i int) {
			keys := make([]string, holdfast.MaxKeys)
			for k := range keys {
				keys[k] = rand.Text()
			}
			uid := fmt.Sprint("u", i)
			lock(b, s, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour})
			mu.Lock()
			defer mu.Unlock()
			for _, key := range keys {
				lines = fmt.Appendln(lines, key, uid)
			}
		})
		file := filepath.Join(b.TempDir(), "holds")
		if err := os.WriteFile(file, lines, 0o600); err != nil {
			b.Fatal(err)
		}
		restart(b, s, dir)
		began := time.Now()
		for range b.N {
			if n := readBare(b, file); n != bytes.Count(lines, []byte("\n")) {
				b.Errorf("read %d holds", n)
			}
		}
		b.ReportMetric(time.Since(began).Seconds()*1000/float64(b.N), "bare-ms")
	})
}

func restart(b *testing.B, s *Store, dir string) {
	for b.Loop() {
		b.StopTimer()
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		s = open(b, dir)
	}
	b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N), "ms")
}

// readBare reads a file of keys and owners, and returns their number.
func readBare(b *testing.B, file string) int {
	content, err := os.ReadFile(file)
	if err != nil {
		b.Fatal(err)
	}
	type hold struct{ key, owner string }
	all := map[string]*hold{}
	var byKey []*hold
	for line := range strings.Lines(string(content)) {
		key, owner, _ := strings.Cut(line, " ")
		h := &hold{key, owner}
		all[key] = h
		byKey = append(byKey, h)
	}
	byOwner := slices.Clone(byKey)
	var other sync.WaitGroup
	other.Go(func() {
		slices.SortFunc(byOwner, func(a, b *hold) int {
			if order := strings.Compare(a.owner, b.owner); order != 0 {
				return order
			}
			return strings.Compare(a.key, b.key)
		})
	})
	slices.SortFunc(byKey, func(a, b *hold) int { return strings.Compare(a.key, b.key) })
	other.Wait()
	return len(all)
}
