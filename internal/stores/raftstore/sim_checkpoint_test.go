package raftstore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
	"holdfast/internal/test/servicetest"
)

const (
	// With simSpeedup, a TTL above 600 ms is long, and gets a checkpoint about every 30 ms.
	simSpeedup = 1000
	longOwners = 3
)

// stepWallClocks sets the wall clocks of random nodes up to a day ahead or behind, until ctx is
// done.
func (w *world) stepWallClocks(ctx context.Context) {
	rng := rand.New(rand.NewPCG(w.seed, 4))
	for timing.Sleep(ctx, time.Duration(rng.Int64N(int64(time.Second)))) {
		w.pick(rng).wallOffset.Store(rng.Int64N(int64(48*time.Hour)) - int64(24*time.Hour))
	}
}

// longLock is an owner's view of one lock with a long TTL.
type longLock struct {
	client   *simClient
	name     string // both the key and the uid
	ttl      time.Duration
	tokens   []holdfast.Token
	promised time.Time // the latest deadline that a response has promised
}

// holdLongLocks acquires one long lock after another until ctx is done. It renews each lock at
// about the rate of the checkpoints, so that the two race, and then lets the lock expire.
func (w *world) holdLongLocks(ctx context.Context, owner int) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(20_000+owner)))
	client := w.client(1000 + owner).(*simClient)
	for i := 0; ctx.Err() == nil; i++ {
		l := longLock{client: client, name: fmt.Sprint("long-", owner, "-", i), ttl: time.Duration(601+rng.IntN(400)) * time.Millisecond}
		l.lock(l.ttl)
		for renewals := rng.IntN(8); timing.Sleep(ctx, client.draw(100*time.Millisecond)) && l.check(); renewals-- {
			if renewals > 0 {
				choose(rng, l.lock, l.extend, l.update)(choose(rng, l.ttl, l.ttl, l.ttl-20*time.Millisecond, l.ttl/2))
			}
		}
	}
}

func (l *longLock) promise(deadline time.Time) {
	if deadline.After(l.promised) {
		l.promised = deadline
	}
}

func (l *longLock) lock(exp time.Duration) {
	sent := time.Now()
	grant, err := l.client.Lock(context.Background(), holdfast.LockRequest{UID: l.name, Keys: holdfast.Keys(l.name), Exp: exp})
	if err == nil && (l.tokens == nil || l.tokens[0] == grant.Tokens[0]) {
		l.tokens = grant.Tokens
		l.promise(sent.Add(max(exp, grant.Exp)))
	}
}

func (l *longLock) extend(exp time.Duration) {
	sent := time.Now()
	extension, err := l.client.Extend(context.Background(), holdfast.ExtendRequest{UID: l.name, Tokens: l.tokens, Exp: exp})
	if err == nil && len(extension.Tokens) > 0 {
		l.promise(sent.Add(max(exp, extension.Exp)))
	}
}

// update renews the lock as a Redis client does. It always asks for the full TTL, because a shorter
// TTL would shorten the lock.
func (l *longLock) update(time.Duration) {
	sent, updates := time.Now(), []storeapi.Update{{UID: l.name, Token: l.tokens[0], Exp: l.ttl}}
	done, err := askOnce(context.Background(), l.client, func(ctx context.Context, s *Store) (bool, error) {
		return servicetest.Update(ctx, s, updates)
	})
	if err == nil && done {
		l.promise(sent.Add(l.ttl))
	}
}

// checkTakeover reports a problem if the lock would expire early after a leader change at this
// moment. The faults alone rarely depose a leader just after a race.
func (l *longLock) checkTakeover() {
	w := l.client.world
	for _, n := range w.nodes {
		p := n.running()
		if p == nil || (replicatedLog{p.Store}).Verify(context.Background()) != nil {
			continue
		}
		p.engine.Snapshot().EachInherited(func(h *holdfast.Hold, takeoverTTL time.Duration) {
			early := time.Until(l.promised) - takeoverTTL
			if h.Key == l.name && early > 0 {
				w.problem("%s expires %v early if %s is replaced at %v", l.name, early, n.id, time.Since(w.began))
			}
		})
	}
}

// check reports a problem if the lock has expired before the promised deadline, or is going to. It
// returns false if the lock is known not to be held.
func (l *longLock) check() bool {
	if l.tokens == nil {
		return false
	}
	l.checkTakeover()
	lock, err := l.client.Get(context.Background(), l.name)
	if err != nil {
		return true
	}
	w, ends := l.client.world, time.Now()
	held := len(lock.Holders) > 0 && lock.Holders[0].Version == l.tokens[0].Version
	if held {
		h := lock.Holders[0]
		if h.Due == 0 {
			return true // the leader stepped down during the read, and reported no times
		}
		if h.Held+h.Exp < l.ttl {
			w.count("read after a takeover from a checkpoint")
		}
		ends = ends.Add(h.Exp + time.Millisecond) // Exp is rounded down
	}
	if ends.Before(l.promised) {
		w.problem("%s expires %v early: at %v, its holders are %+v", l.name, l.promised.Sub(ends), time.Since(w.began), lock.Holders)
	}
	return held
}
