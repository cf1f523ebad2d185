package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

// usesWeights reports whether the workload with the given seed has weights.
func usesWeights(seed uint64) bool { return seed%4 != 3 }

// work runs a workload in virtual time, and returns the history.
func work(t *testing.T, seed uint64, long time.Duration, dial func(owner int) holdfast.Service) []Op {
	start := time.Now()
	record := NewRecorder(func() int64 { return int64(time.Since(start)) }, nil)
	w := &Workload{Seed: seed, Name: fmt.Sprint("seed-", seed), Groups: 4, Owners: 6, Weights: usesWeights(seed)}
	ctx, cancel := context.WithTimeout(t.Context(), long)
	defer cancel()
	var givingUp sync.WaitGroup
	givingUp.Go(func() {
		var services []*Service
		for n := range 6 {
			services = append(services, &Service{To: dial(n), Record: record, Client: fmt.Sprint("hasty.", n), Server: "the only one"})
		}
		w.RunShortTimeoutOwners(ctx, services)
	})
	w.Run(ctx, record, &Register{}, dial)
	givingUp.Wait()
	settled, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := w.Settle(settled, dial(0)); err != nil {
		t.Error(err)
	}
	left, err := w.Leftovers(settled, record, dial(0), record.History())
	if err != nil {
		t.Error(err)
	}
	return append(record.History(), left...)
}

// accept fails the test if a history breaks a rule, and saves it.
func accept(t *testing.T, history []Op) {
	t.Helper()
	v := Check(history, time.Minute)
	if err := v.Err(); err != nil {
		dir, _ := os.MkdirTemp("", "holdfast-proof-")
		t.Fatalf("%v\nthe history is in %s (%v)", err, dir, v.Save(dir))
	}
}

func TestMemoryHoldsTheRules(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var history []Op
			bubble.Test(t, func(t *testing.T) {
				store := memory.New()
				defer store.Close()
				history = work(t, seed, 8*time.Second, func(int) holdfast.Service { return store })
			})
			accept(t, history)
			checkVariety(t, history)
			if n := WeightedGrants(history); usesWeights(seed) && n < 50 || !usesWeights(seed) && n > 0 {
				t.Errorf("got %d weighted grants with Weights set to %v", n, usesWeights(seed))
			}
		})
	}
}

// checkVariety fails the test if the workload has too few calls of a kind.
func checkVariety(t *testing.T, history []Op) {
	t.Helper()
	n := map[string]int{}
	for i := range history {
		op := &history[i]
		n[string(op.Kind)+" "+string(op.Outcome)]++
		if len(op.Lost) > 0 {
			n["lost"]++
		}
		if len(op.Waiters) > 1 {
			n["queue"]++
		}
		if op.Kind == Lock && op.Outcome == Done && len(op.Asks) > 1 {
			n["many"]++
		}
	}
	for _, what := range []string{
		"lock done", "lock locked", "lock deadlock", "lock open", "unlock done", "extend done", "check done", "get done",
		"write done", "lost", "queue", "many",
	} {
		if n[what] < 2 {
			t.Errorf("the workload has too few of %q: %v", what, n)
		}
	}
}

// flawed is a service that breaks a rule from time to time.
type flawed struct {
	holdfast.Service
	lock   func(holdfast.Service, context.Context, holdfast.LockRequest) (holdfast.Grant, error)
	unlock func(holdfast.Service, context.Context, holdfast.UnlockRequest) ([]string, error)
	extend func(holdfast.Service, context.Context, holdfast.ExtendRequest) (holdfast.Extension, error)
	check  func(holdfast.Service, context.Context, []string) (bool, error)
}

func (f *flawed) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if f.lock != nil {
		return f.lock(f.Service, ctx, req)
	}
	return f.Service.Lock(ctx, req)
}

func (f *flawed) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	if f.unlock != nil {
		return f.unlock(f.Service, ctx, req)
	}
	return f.Service.Unlock(ctx, req)
}

func (f *flawed) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	if f.extend != nil {
		return f.extend(f.Service, ctx, req)
	}
	return f.Service.Extend(ctx, req)
}

func (f *flawed) Check(ctx context.Context, keys []string) (bool, error) {
	if f.check != nil {
		return f.check(f.Service, ctx, keys)
	}
	return f.Service.Check(ctx, keys)
}

// flaws are ways to break a rule from time to time: whenever sometimes returns true.
func flaws(sometimes func() bool) map[string]*flawed {
	return map[string]*flawed{
		"a time to live is too short": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			if sometimes() {
				req.Exp = max(time.Millisecond, req.Exp*3/4)
			}
			return s.Lock(ctx, req)
		}},
		"an extension is forgotten": {extend: func(s holdfast.Service, ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
			if sometimes() {
				req.Exp = time.Millisecond
			}
			return s.Extend(ctx, req)
		}},
		"a version is given twice": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			grant, err := s.Lock(ctx, req)
			if sometimes() {
				for i := range grant.Tokens {
					grant.Tokens[i].Version--
				}
			}
			return grant, err
		}},
		"unlock is not exact": {unlock: func(s holdfast.Service, ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
			for _, token := range req.Tokens {
				if state, err := s.Get(ctx, token.Key); err == nil && len(state.Holders) > 0 && sometimes() {
					h := state.Holders[0]
					s.Unlock(ctx, holdfast.UnlockRequest{UID: h.UID, Tokens: []holdfast.Token{{Key: token.Key, Version: h.Version}}})
				}
			}
			return s.Unlock(ctx, req)
		}},
		"an unlock is confirmed and not done": {unlock: func(s holdfast.Service, ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
			if sometimes() {
				return []string{req.Tokens[0].Key}, nil
			}
			return s.Unlock(ctx, req)
		}},
		"a part of the keys is granted": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			grant, err := s.Lock(ctx, req)
			if holdfast.ErrorCode(err) == holdfast.CodeLocked && len(req.Keys) > 1 {
				req.Keys, req.Wait = req.Keys[:1], 0
				s.Lock(ctx, req)
			}
			return grant, err
		}},
		"a queue position is lost": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			if sometimes() {
				first, cancel := context.WithTimeout(ctx, req.Wait/8)
				defer cancel()
				if grant, err := s.Lock(first, req); err != context.DeadlineExceeded || ctx.Err() != nil {
					return grant, err
				}
			}
			return s.Lock(ctx, req)
		}},
		"a check returns an old answer": {check: func() func(holdfast.Service, context.Context, []string) (bool, error) {
			var before atomic.Bool
			return func(s holdfast.Service, ctx context.Context, keys []string) (bool, error) {
				is, err := s.Check(ctx, keys)
				return before.Swap(is), err
			}
		}()},
		"a limit is too high": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			for i := range req.Keys {
				if req.Keys[i].Limit > 0 {
					req.Keys[i].Limit++
				}
			}
			return s.Lock(ctx, req)
		}},
		"a weighted request is granted one permit too many": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			req.Keys = slices.Clone(req.Keys)
			if req.Keys[0].Weight > 1 {
				req.Keys[0].Limit++
			}
			return s.Lock(ctx, req)
		}},
		"a weight is ignored": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			req.Keys = slices.Clone(req.Keys)
			if sometimes() {
				req.Keys[0].Weight = 0
			}
			return s.Lock(ctx, req)
		}},
		"a request with another weight renews the hold": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			req.Keys = slices.Clone(req.Keys)
			state, _ := s.Get(ctx, req.Keys[0].Key) // after an error, the request stays as it is
			for _, h := range state.Holders {
				if h.UID == req.UID && req.Keys[0].Weight > 0 {
					req.Keys[0].Weight = h.Weight
				}
			}
			return s.Lock(ctx, req)
		}},
		"an unlock that was given up takes effect later": {unlock: func(s holdfast.Service, ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
			if sometimes() {
				<-ctx.Done()
				req.Returned = nil // the caller reads it
				time.AfterFunc(30*time.Millisecond, func() { s.Unlock(context.WithoutCancel(ctx), req) })
				return nil, context.Cause(ctx)
			}
			return s.Unlock(ctx, req)
		}},
		"a lock is taken for a client that has gone": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			grant, err := s.Lock(context.WithoutCancel(ctx), req)
			if err == nil && ctx.Err() != nil {
				return holdfast.Grant{}, context.Cause(ctx)
			}
			return grant, err
		}},
		"an undelivered grant is not revoked": {lock: func(s holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			grant, err := s.Lock(context.WithoutCancel(ctx), req)
			if err == nil && sometimes() {
				return holdfast.Grant{}, holdfast.Unavailable(nil, "a lost answer that is reported as a refusal")
			}
			return grant, err
		}},
	}
}

// oneInTen returns a function that is true one time in ten, in an order that depends on the seed.
func oneInTen(seed uint64) func() bool {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(10) == 0
	}
}

// The workload and the checker together find each flaw. Most runs show it. In some, the flaw hits only calls that no other
// call contradicts, so there are more runs than are ever needed.
func TestFlawsAreFound(t *testing.T) {
	const runs = 100
	for name := range flaws(nil) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(runs) {
				var history []Op
				bubble.Test(t, func(t *testing.T) {
					store := memory.New()
					defer store.Close()
					flaw := flaws(oneInTen(seed))[name]
					flaw.Service = store
					history = work(t, seed, 8*time.Second, func(int) holdfast.Service { return flaw })
				})
				if err := Check(history, time.Minute).Err(); err != nil {
					t.Logf("seed %d: %s", seed, strings.SplitN(err.Error(), "\n", 2)[0])
					return
				}
			}
			t.Errorf("not found with the seeds 0 to %d", runs-1)
		})
	}
}

// A loss of all state is found, too.
func TestLossIsFound(t *testing.T) {
	var history []Op
	bubble.Test(t, func(t *testing.T) {
		stores := []*memory.Store{memory.New()}
		defer func() {
			for _, store := range stores {
				store.Close()
			}
		}()
		var current atomic.Pointer[memory.Store]
		current.Store(stores[0])
		time.AfterFunc(4*time.Second, func() {
			stores = append(stores, memory.New())
			current.Store(stores[1])
		})
		forgetful := &flawed{Service: stores[0]}
		forgetful.lock = func(_ holdfast.Service, ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
			return current.Load().Lock(ctx, req)
		}
		history = work(t, 1, 8*time.Second, func(int) holdfast.Service { return forgetful })
	})
	if err := Check(history, time.Minute).Err(); err == nil {
		t.Error("not found")
	}
}
