package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/raftsim"
)

// These are the values of Options.Timeout in tests.
const (
	longTimeout  = time.Minute     // outlasts a stall of the machine
	shortTimeout = 3 * time.Second // for tests that wait for the timeout to pass
)

// openStore is Open with longTimeout as the default.
func openStore(ctx context.Context, options Options) (*Store, error) {
	options.Timeout = cmp.Or(options.Timeout, longTimeout)
	return Open(ctx, options)
}

func open(t testing.TB, dir string) *Store {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	s, err := openStore(ctx, Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), GracePeriod: 500 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// inMemory lets a store use a simulated disk.
func inMemory(o *Options) { o.openStorage = storage(raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))) }

// openInMemory opens a store with a simulated disk, for tests that need no files.
func openInMemory(t testing.TB) *Store {
	t.Helper()
	options := Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), GracePeriod: 500 * time.Millisecond}
	inMemory(&options)
	s, err := openStore(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func lock(t testing.TB, s holdfast.Service, req holdfast.LockRequest) holdfast.Grant {
	t.Helper()
	grant, err := s.Lock(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return grant
}

// Rule 10, and rule 7 after a restart.
func TestAnswersSurviveRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir)
	kept := lock(t, first, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("kept"), Exp: time.Hour, Note: "why"})
	freed := lock(t, first, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("freed"), Exp: time.Hour})
	if keys, err := first.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: freed.Tokens}); err != nil || len(keys) != 1 {
		t.Fatal(keys, err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}

	second := open(t, dir)
	state, err := second.Get(t.Context(), "kept")
	if err != nil || len(state.Holders) != 1 {
		t.Fatal(state, err)
	}
	h := state.Holders[0]
	if h.UID != "a" || h.Version != kept.Tokens[0].Version || h.Note != "why" || h.Exp < 59*time.Minute {
		t.Fatalf("%+v", h)
	}
	if held, err := second.Check(t.Context(), []string{"freed"}); err != nil || held {
		t.Fatal(held, err)
	}
	next := lock(t, second, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("new"), Exp: time.Minute})
	if next.Tokens[0].Version <= freed.Tokens[0].Version {
		t.Fatalf("version %d after %d", next.Tokens[0].Version, freed.Tokens[0].Version)
	}
}

// Rule 9: only clients that reconnect keep their positions.
func TestQueuePositionsAreReservedOverRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir)
	holder := lock(t, first, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	back := holdfast.LockRequest{UID: "back", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour}
	gone := holdfast.LockRequest{UID: "gone", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour}
	var away sync.WaitGroup
	for i, req := range []holdfast.LockRequest{gone, back} {
		away.Go(func() {
			if _, err := first.Lock(t.Context(), req); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Errorf("answer: %v", err)
			}
		})
		await(t, first, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == i+1 })
	}
	first.Close()
	away.Wait()

	second := open(t, dir)
	late := make(chan holdfast.Grant, 1)
	returned := make(chan holdfast.Grant, 1)
	go func() {
		late <- lock(t, second, holdfast.LockRequest{UID: "late", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
	}()
	await(t, second, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 3 })
	go func() { returned <- lock(t, second, back) }()
	await(t, second, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 2 }) // the request of gone has left the queue
	if _, err := second.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: holder.Tokens}); err != nil {
		t.Fatal(err)
	}
	grant := <-returned
	select {
	case <-late:
		t.Fatal("the later request was granted first")
	default:
	}
	second.Unlock(t.Context(), holdfast.UnlockRequest{UID: "back", Tokens: grant.Tokens})
	<-late
}

// When the service stops, or the leader steps down, the positions of waiting requests stay reserved.
func TestRedirectedWaiterMayStillBeGranted(t *testing.T) {
	sendAway := map[string]func(*Store, *badDisk){
		"the service stops": func(s *Store, _ *badDisk) { s.Stop() },
		"the leader steps down": func(s *Store, d *badDisk) {
			d.full.Store(true)
			s.Lock(t.Context(), holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("y")})
		},
	}
	for name, sendAway := range sendAway {
		t.Run(name, func(t *testing.T) {
			d := &badDisk{}
			s := openOn(t, d, 0)
			lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
			answer := make(chan error, 1)
			go func() {
				_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Wait: time.Hour})
				answer <- err
			}()
			await(t, s, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
			sendAway(s, d)
			err := <-answer
			refusal, ok := errors.AsType[*holdfast.Error](err)
			if !ok || refusal.Code != holdfast.CodeUnavailable || !refusal.OutcomeUnknown {
				t.Fatalf("answer: %#v", err)
			}
		})
	}
}

// The client of the granted request does not reconnect.
func TestGrantToReservedPositionIsRevoked(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir)
	holder := lock(t, first, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	var away sync.WaitGroup
	away.Go(func() {
		first.Lock(t.Context(), holdfast.LockRequest{UID: "gone", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
	})
	await(t, first, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
	first.Close()
	away.Wait()

	second := open(t, dir)
	if _, err := second.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: holder.Tokens}); err != nil {
		t.Fatal(err)
	}
	await(t, second, "x", func(l holdfast.Lock) bool { return len(l.Holders) == 0 && len(l.Waiters) == 0 })
}

func TestSnapshotAndLogRestoreTheTable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir)
	rng := rand.New(rand.NewPCG(3, 4))
	some := func(n int) {
		for range n {
			uid, key := fmt.Sprint("u", rng.IntN(20)), fmt.Sprint("k", rng.IntN(50))
			first.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour})
			if rng.IntN(3) == 0 {
				first.Force(t.Context(), holdfast.ForceRequest{Key: key})
			}
		}
	}
	some(300)
	if err := first.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	some(300)
	want := contents(t, first)
	first.Close()
	if got := contents(t, open(t, dir)); got != want {
		t.Fatalf("before:\n%s\nafter:\n%s", want, got)
	}
}

func TestSecondProcessIsRefused(t *testing.T) {
	dir := t.TempDir()
	open(t, dir)
	if _, err := openStore(t.Context(), Options{Dir: dir}); err == nil {
		t.Fatal("two stores over one directory")
	}
}

// An extension is written to the log only if it increases a TTL.
func TestExtensionsWriteNoEntry(t *testing.T) {
	s := open(t, t.TempDir())
	req := holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute}
	lock(t, s, req)
	// A repeated lock request goes through the log if another goroutine is using the engine at that
	// moment; see Engine.OnlyExtends. The lease clock does so briefly after the first grant.
	const relocks = 100
	before := s.raft.LastIndex()
	for range relocks {
		lock(t, s, req)
	}
	if n := s.raft.LastIndex() - before; n > relocks/10 {
		t.Fatalf("%d repeated lock requests wrote %d entries; want almost none", relocks, n)
	}
	before = s.raft.LastIndex()
	for range 10 {
		if e, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Second}); err != nil || e.Exp < 59*time.Second {
			t.Fatal(e, err)
		}
	}
	if n := s.raft.LastIndex() - before; n != 0 {
		t.Fatalf("%d entries", n)
	}
	if _, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	if n := s.raft.LastIndex() - before; n != 1 {
		t.Fatalf("%d entries for a longer time to live", n)
	}
}

// The client disconnects at any moment of its request.
func TestAbandonedRequestLeavesNothing(t *testing.T) {
	s := open(t, t.TempDir())
	for range 200 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.IntN(400))*time.Microsecond)
		_, err := s.Lock(ctx, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		cancel()
		if err == nil {
			s.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
		}
		await(t, s, "x", func(l holdfast.Lock) bool { return len(l.Holders) == 0 && len(l.Waiters) == 0 })
	}
}

// await waits until wanted returns true for the state of key.
func await(t *testing.T, s *Store, key string, wanted func(holdfast.Lock) bool) {
	t.Helper()
	var state holdfast.Lock
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		var err error
		if state, err = s.Get(t.Context(), key); err == nil && wanted(state) {
			return
		}
	}
	t.Fatalf("key %q did not reach the wanted state: %+v", key, state)
}

// contents returns a listing of all holds, without their timestamps.
func contents(t *testing.T, s *Store) string {
	t.Helper()
	page, err := s.List(t.Context(), holdfast.ListRequest{Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	var all string
	for _, l := range page.Locks {
		for _, h := range l.Holders {
			all += fmt.Sprintln(l.Key, h.UID, h.Version, h.Mode, h.Note)
		}
	}
	return all
}

// Every command must get a result, even during Close.
func TestCommandsAreAnsweredWhileStoreCloses(t *testing.T) {
	t.Parallel()
	for range 30 {
		s := openInMemory(t)
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				for {
					cmd := table.Command{Op: table.Lock, UID: fmt.Sprint(i), Keys: holdfast.Keys(fmt.Sprint(i)), Exp: time.Hour}
					if _, err := s.propose(context.Background(), cmd); err != nil {
						return
					}
				}
			})
		}
		s.Close()
		all.Wait()
	}
}

// Other nodes may have changed the state after Close.
func TestClosedStoreRefusesReads(t *testing.T) {
	s := open(t, t.TempDir())
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if err := (replicatedLog{s}).Verify(t.Context()); err != nil {
		t.Fatalf("before: %v", err)
	}
	s.Close()
	_, err := s.Get(t.Context(), "x")
	for what, err := range map[string]error{"verify": (replicatedLog{s}).Verify(t.Context()), "get": err, "backup": s.Backup(t.Context(), io.Discard)} {
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// Another store can then use the directory.
func TestOpenEndsWithContext(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open(t, dir).Close()
	d := &badDisk{}
	d.full.Store(true) // so that it never leads
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := openStore(ctx, Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), openStorage: d.storage})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("opened on a full disk: %v", err)
	}
	open(t, dir)
}
