package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast"
)

// This file simulates short-timeout owners: clients whose timeouts are shorter than a failover.
// After a timeout they retry, release the lock, or abandon it. Their TTL is longer than a round, so
// any hold that they leave behind can be detected.

const (
	longExp     = time.Minute
	keyRotation = 2 * time.Second // how often owners switch to new keys, since old ones may stay locked
)

// RunShortTimeoutOwners runs one short-timeout owner on each of services until ctx is done. It
// returns once all calls have returned.
func (w *Workload) RunShortTimeoutOwners(ctx context.Context, services []*Service) {
	var done sync.WaitGroup
	for n, s := range services {
		o := &owner{
			Service: *s,
			name:    fmt.Sprintf("%s-%d-%d", s.Client, w.Part, n),
			number:  w.Generation * 1_000_000,
			rng:     rand.New(rand.NewPCG(w.Seed, uint64(1_000_000+w.Part*1000+n+w.Generation<<32))),
		}
		done.Go(func() {
			for pause(ctx, o.ms(0, 60)) {
				o.shortTimeoutCycle(ctx, w)
			}
		})
	}
	done.Wait()
}

// prefix returns the key prefix for short-timeout owners.
func (w *Workload) prefix() string { return w.Name + shortTimeoutKeys }

const shortTimeoutKeys = "-given-up/"

// locksShortTimeoutKey reports whether op locks a key of the short-timeout owners. The history of
// these keys is incomplete, because the owners' clients also send requests that are not recorded.
func (op *Op) locksShortTimeoutKey() bool {
	return slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return strings.Contains(ask.Key, shortTimeoutKeys) })
}

// CurrentKey returns one of the three keys that short-timeout owners currently use. It selects the
// key by n modulo 3.
func (w *Workload) CurrentKey(record *Recorder, n int) string {
	return fmt.Sprintf("%s%d/%d", w.prefix(), record.clock()/int64(keyRotation), n%3)
}

// shortTimeoutCycle acquires a lock, holds it briefly and releases it. Any of these calls may time
// out.
func (o *owner) shortTimeoutCycle(ctx context.Context, w *Workload) {
	if !o.oneIn(3) {
		// Switch to a new uid in two cycles out of three. The other cycles reuse the previous uid.
		o.number++
	}
	first := o.rng.IntN(3)
	lease, held := o.lockWithShortTimeout(ctx, w.CurrentKey(o.Record, first))
	if !held {
		return
	}
	pause(ctx, o.ms(0, 40))
	if o.oneIn(3) {
		o.extendWithShortTimeout(lease)
	}
	if o.Redis && o.oneIn(8) { // some applications shorten the TTL instead of unlocking
		lease.Exp = o.ms(100, 1000)
		o.extendWithShortTimeout(lease)
		return
	}
	// Take a nested lock. Another owner often locks the same two keys in the opposite order.
	if o.oneIn(4) {
		inner, held := o.lockWithShortTimeout(ctx, w.CurrentKey(o.Record, first+1+o.rng.IntN(2)))
		if held && inner.Keys[0] != lease.Keys[0] {
			pause(ctx, o.ms(0, 20))
			o.unlockWithShortTimeout(ctx, inner)
		}
	}
	o.unlockWithShortTimeout(ctx, lease)
}

// lease is a grant that an owner has received, together with its request.
type lease struct {
	holdfast.LockRequest
	tokens []holdfast.Token
}

// shortTimeoutContext returns the context for a call with the given wait. Its random timeout is
// often too short for a slow response.
func (o *owner) shortTimeoutContext(wait time.Duration) (context.Context, context.CancelFunc) {
	timeout := o.ms(50, 500)
	switch o.rng.IntN(4) {
	case 0:
		timeout = o.ms(0, 5)
	case 1:
		timeout = 2 * callTime
	}
	return context.WithTimeout(context.Background(), wait+timeout)
}

// lockWithShortTimeout tries to lock key, with a few retries after a timeout or a rejection.
func (o *owner) lockWithShortTimeout(ctx context.Context, key string) (lease, bool) {
	req := holdfast.LockRequest{UID: o.uid(), Keys: holdfast.Keys(key), Exp: longExp}
	for range 1 + o.rng.IntN(6) {
		if !o.Redis && o.oneIn(2) {
			req.Wait = o.ms(1, 500)
		}
		call, cancel := o.shortTimeoutContext(req.Wait / 2)
		grant, err := o.Lock(call, req)
		cancel()
		if err == nil {
			return lease{req, grant.Tokens}, true
		}
		if o.Redis && holdfast.ErrorCode(err) != holdfast.CodeLocked && o.oneIn(3) {
			// Like Redlock, release after a failed attempt.
			o.releaseOnce(lease{req, []holdfast.Token{{Key: key}}})
		}
		if !pause(ctx, o.ms(1, 40)) {
			break
		}
	}
	return lease{}, false
}

func (o *owner) extendWithShortTimeout(l lease) {
	call, cancel := o.shortTimeoutContext(0)
	defer cancel()
	o.Extend(call, holdfast.ExtendRequest{UID: l.UID, Tokens: l.tokens, Exp: l.Exp})
}

func (o *owner) releaseOnce(l lease) error {
	call, cancel := o.shortTimeoutContext(0)
	defer cancel()
	_, err := o.Unlock(call, holdfast.UnlockRequest{UID: l.UID, Tokens: l.tokens})
	return err
}

// unlockWithShortTimeout releases l. After a failed attempt, it randomly gives up, retries, or
// locks the key again before it retries.
func (o *owner) unlockWithShortTimeout(ctx context.Context, l lease) {
	for o.releaseOnce(l) != nil {
		switch o.rng.IntN(4) {
		case 0:
			return
		case 1, 2:
			pause(ctx, time.Duration(o.rng.Int64N(int64(2*o.Apart+1))))
			call, cancel := o.shortTimeoutContext(0)
			grant, err := o.Lock(call, l.LockRequest)
			cancel()
			if err != nil {
				return
			}
			l.tokens = grant.Tokens
			pause(ctx, o.ms(0, 200))
		}
	}
}

// Leftovers returns Get operations that show the holds left behind by short-timeout owners. It must
// be called after their requests have ended.
//
// The service may still be cleaning up. So Leftovers reads again for as long as it finds a waiter,
// or a hold that should not exist. It gives up once [orphanTime] has passed since the last call in
// history returned.
func (w *Workload) Leftovers(ctx context.Context, record *Recorder, service holdfast.Service, history []Op) ([]Op, error) {
	for {
		call := record.clock()
		page, err := service.List(ctx, holdfast.ListRequest{Prefix: w.prefix(), Limit: holdfast.MaxPage})
		if err != nil {
			return nil, fmt.Errorf("what owners that gave up have left behind: %w", err)
		}
		var gets []Op
		for _, l := range page.Locks {
			get := Op{Client: "in the end", Kind: Get, Keys: []string{l.Key}, Call: call, Return: record.clock(), Outcome: Done, Waiters: l.Waiters}
			for _, h := range l.Holders {
				if strings.Contains(h.UID, "redis-client/") {
					// This hold belongs to a Redis client. The history records such a hold without
					// a version, and with the lock's value as the uid. The server reports that
					// value in the hold's note.
					h.UID, h.Version = h.Note, 0
				}
				get.Holders = append(get.Holders, h)
			}
			gets = append(gets, get)
		}
		d := newInvariantChecker(history)
		wait := slices.ContainsFunc(gets, func(get Op) bool {
			return len(get.Waiters) > 0 || slices.ContainsFunc(get.Holders, func(h holdfast.Holder) bool {
				return d.leftover(h, get.Keys[0], call) != ""
			})
		})
		last := int64(0)
		for i := range history {
			last = max(last, history[i].Return)
		}
		if !wait || call > last+int64(orphanTime) {
			return gets, nil
		}
		if !pause(ctx, 500*time.Millisecond) {
			return gets, ctx.Err()
		}
	}
}
