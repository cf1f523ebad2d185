package memory

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/needs"
)

func open(t testing.TB) *Store {
	s := New()
	t.Cleanup(func() { s.Close() })
	return s
}

func lock(t testing.TB, s *Store, req holdfast.LockRequest) holdfast.Grant {
	t.Helper()
	grant, err := s.Lock(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return grant
}

// The next request is granted as soon as a hold has expired, and never before (rule 7).
func TestAHoldEndsOnTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()
		rng := rand.New(rand.NewPCG(1, 2))
		exps := []time.Duration{time.Millisecond, holdfast.MaxExp - time.Second}
		for range 300 {
			exps = append(exps, time.Duration(1+rng.IntN(100_000))*time.Millisecond)
		}
		var all sync.WaitGroup
		for i, exp := range exps {
			all.Go(func() {
				time.Sleep(time.Duration(rand.Int64N(int64(10 * time.Millisecond))))
				keys := holdfast.Keys(fmt.Sprintf("key-%d", i))
				began := time.Now()
				lock(t, s, holdfast.LockRequest{UID: "a", Keys: keys, Exp: exp})
				lock(t, s, holdfast.LockRequest{UID: "b", Keys: keys, Wait: holdfast.MaxWait})
				if late := time.Since(began) - exp; late < 0 || late > 50*time.Millisecond {
					t.Errorf("a hold with an exp of %v ended %v late", exp, late)
				}
			})
		}
		all.Wait()
	})
}

func TestALongerDeadlineDoesNotHideAShorterOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()
		lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("long"), Exp: time.Hour})
		synctest.Wait() // the store sleeps for an hour now
		lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("short"), Exp: time.Second})
		time.Sleep(1050 * time.Millisecond)
		if held, _ := s.Check(t.Context(), []string{"short"}); held {
			t.Fatal("the hold with the shorter exp has not expired")
		}
		if held, _ := s.Check(t.Context(), []string{"long"}); !held {
			t.Fatal("the hold with the longer exp has expired early")
		}
	})
}

func TestExpiredWaitNamesBlockers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()
		keys := holdfast.Keys("x")
		lock(t, s, holdfast.LockRequest{UID: "a", Keys: keys, Exp: time.Minute, Note: "nightly"})
		began := time.Now()
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: keys, Wait: 10 * time.Second})
		if time.Since(began) != 10*time.Second {
			t.Fatalf("waited for %v", time.Since(began))
		}
		var refusal *holdfast.Error
		if !errors.As(err, &refusal) || refusal.Code != holdfast.CodeLocked {
			t.Fatalf("answer: %v", err)
		}
		b := refusal.Blockers[0]
		if len(refusal.Blockers) != 1 || b.UID != "a" || b.Note != "nightly" || b.Exp != 50*time.Second || b.Waiting {
			t.Fatalf("blockers: %+v", refusal.Blockers)
		}
		if state, _ := s.Get(t.Context(), "x"); len(state.Waiters) != 0 {
			t.Fatal("the refused request is still queued")
		}
	})
}

// A request is granted while its ctx ends. If Lock returns an error, no new hold is left,
// and the shared hold from before an upgrade still exists.
func TestUndeliveredGrantIsRevoked(t *testing.T) {
	s := open(t)
	read := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
	for i := range 300 {
		reader := lock(t, s, holdfast.LockRequest{UID: "b", Keys: read, Exp: time.Minute})
		holder := lock(t, s, holdfast.LockRequest{UID: "a", Keys: append(read, holdfast.Keys("y")...), Exp: time.Minute})
		ctx, cancel := context.WithCancel(t.Context())
		answer := make(chan error)
		go func() {
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x", "y", "z"), Wait: time.Minute})
			answer <- err
		}()
		awaitState(t, s, "y", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
		var both sync.WaitGroup
		both.Go(cancel)
		both.Go(func() { s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: holder.Tokens}) })
		both.Wait()
		if err := <-answer; err == nil {
			// The grant won. It is exclusive now.
			if n, _ := s.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); len(n) != 1 || n[0].Version == reader.Tokens[0].Version {
				t.Fatalf("round %d: released %v", i, n)
			}
			s.Force(t.Context(), holdfast.ForceRequest{Key: "y"})
			s.Force(t.Context(), holdfast.ForceRequest{Key: "z"})
			continue
		}
		if held, _ := s.Check(t.Context(), []string{"y", "z"}); held {
			t.Fatalf("round %d: the undelivered grant was not revoked", i)
		}
		released, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "b", Tokens: reader.Tokens})
		if err != nil || len(released) != 1 {
			t.Fatalf("round %d: the shared hold is gone: %v %v", i, released, err)
		}
	}
}

// A retry of a waiting request shares its queue position, and both attempts get the grant.
// Cancelling one attempt does not affect the others.
func TestRetrySharesQueuePosition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()
		holder := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
		req := holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute, Wait: time.Minute}
		ctx, cancel := context.WithCancel(t.Context())
		first, others := make(chan error, 1), make(chan holdfast.Grant, 2)
		go func() {
			_, err := s.Lock(ctx, req)
			first <- err
		}()
		synctest.Wait()
		for range 2 {
			go func() { others <- lock(t, s, req) }()
		}
		synctest.Wait()
		if state, _ := s.Get(t.Context(), "x"); len(state.Waiters) != 1 {
			t.Fatalf("waiters: %v, want one", state.Waiters)
		}
		cancel()
		if err := <-first; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: holder.Tokens})
		one, two := <-others, <-others
		if one.Tokens[0] != two.Tokens[0] {
			t.Fatalf("%v and %v", one, two)
		}
	})
}

func TestCloseEndsWaitingRequests(t *testing.T) {
	s := New()
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
	answer := make(chan error)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Wait: time.Minute})
		answer <- err
	}()
	awaitState(t, s, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
	s.Close()
	s.Close()
	if err := <-answer; holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Fatal(err)
	}
	if _, err := s.Check(t.Context(), []string{"x"}); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Fatal(err)
	}
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("y")}); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Fatal(err)
	}
}

// When 100,000 holds expire in the same millisecond, a concurrent request completes long before all
// of them have ended.
func TestManyExpiriesLetOthersThrough(t *testing.T) {
	needs.Long(t)
	const n = 100_000
	s := open(t)
	// All holds must exist before they expire, and creating them can take more than 10 seconds under
	// the race detector on a busy machine.
	lockMany(t, s, n, time.Now().Add(40*time.Second))
	events, err := s.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var began, answered uint64
	for e, err := range events {
		if err != nil {
			t.Fatal(err)
		}
		// If this goroutine runs late, the first expiries have already left the event buffer, and a
		// gap event takes their place.
		if began == 0 && (e.Type == holdfast.EventExpired || e.Type == holdfast.EventGap) {
			began = e.ID
			lock(t, s, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("bystander"), Exp: time.Minute})
			continue
		}
		if e.Type == holdfast.EventGranted || e.Type == holdfast.EventGap {
			answered = e.ID
			break
		}
	}
	// A goroutine gets the mutex after a millisecond at the latest, which is a few batches.
	if answered-began > n/2 {
		t.Fatalf("%d holds ended while one request waited", answered-began)
	}
}

// lockMany creates n holds that all expire in the millisecond of end.
func lockMany(t testing.TB, s *Store, n int, end time.Time) {
	for i := 0; i < n; {
		var keys []holdfast.Ask
		for ; i < n && len(keys) < holdfast.MaxKeys; i++ {
			keys = append(keys, holdfast.Ask{Key: fmt.Sprint("many/", i)})
		}
		lock(t, s, holdfast.LockRequest{UID: fmt.Sprint("owner-", i), Keys: keys, Exp: time.Until(end)})
	}
}

// BenchmarkLockDuringManyExpiries measures the longest time that a lock on another key
// takes while 100,000 holds expire; 10,000 with -short.
func BenchmarkLockDuringManyExpiries(b *testing.B) {
	n := 100_000
	if testing.Short() {
		n = 10_000
	}
	var worst time.Duration
	for b.Loop() {
		s := New()
		end := time.Now().Add(time.Duration(n) * 50 * time.Microsecond) // after all are locked
		lockMany(b, s, n, end)
		time.Sleep(time.Until(end))
		for held := true; held; held, _ = s.Check(b.Context(), []string{fmt.Sprint("many/", n-1)}) {
			began := time.Now()
			grant := lock(b, s, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("bystander"), Exp: time.Minute})
			s.Unlock(b.Context(), holdfast.UnlockRequest{UID: "b", Tokens: grant.Tokens})
			worst = max(worst, time.Since(began))
		}
		s.Close()
	}
	b.ReportMetric(float64(worst.Microseconds())/1000, "worst-ms")
}

// BenchmarkPair is an uncontended lock and its unlock through the Service.
func BenchmarkPair(b *testing.B) {
	s := open(b)
	b.RunParallel(func(pb *testing.PB) {
		uid := fmt.Sprint(rand.Int64())
		keys := holdfast.Keys("key-" + uid)
		for pb.Next() {
			grant := lock(b, s, holdfast.LockRequest{UID: uid, Keys: keys, Exp: time.Second})
			s.Unlock(b.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
		}
	})
}

// A machine without a battery starts in 1970, or at another time long ago. The clock of this test begins in the year 2000.
func TestVersionsOfWrongClockBeginAtTheBuild(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var last uint64
		for range 2 {
			s := New()
			grant := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Second})
			if version := grant.Tokens[0].Version; version <= max(last, uint64(engine.BuildTime().UnixMicro())) {
				t.Errorf("version %d, want more than %d, and than the time of the build, %v", version, last, engine.BuildTime())
			}
			last = grant.Tokens[0].Version
			if s.VersionsGrow() {
				t.Error("the store does not know that its clock is wrong")
			}
			s.Close()
		}
	})
	if s := open(t); !s.VersionsGrow() {
		t.Error("the store takes the right clock for a wrong one")
	}
}
