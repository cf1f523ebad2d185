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

// This file has owners that give up: they wait for answers for less time than a failover takes, and then retry, release, or go
// away. The holds that they leave behind stay visible, since these live for longer than a round.

const (
	givenUpExp  = time.Minute
	keyRotation = 2 * time.Second // after this time all owners move on to new keys, since holds may be left on the old ones
)

// GiveUp makes owners that give up send requests through services, an owner for each, until ctx ends. It returns
// when all calls have ended.
func (w *Workload) GiveUp(ctx context.Context, services []*Service) {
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
				o.impatientCycle(ctx, w)
			}
		})
	}
	done.Wait()
}

// prefix returns the prefix of the keys of owners that give up.
func (w *Workload) prefix() string { return w.Name + givenUpKeys }

const givenUpKeys = "-given-up/"

// isGivenUp reports whether a lock is for a key of owners that give up. Their clients send requests that are not in the history.
func (op *Op) isGivenUp() bool {
	return slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return strings.Contains(ask.Key, givenUpKeys) })
}

// CurrentKey returns one of the keys that owners that give up lock at the moment.
func (w *Workload) CurrentKey(record *Recorder, n int) string {
	return fmt.Sprintf("%s%d/%d", w.prefix(), record.clock()/int64(keyRotation), n%3)
}

// hurry takes a lock, keeps it for a moment, and releases it, and gives up from time to time.
func (o *owner) impatientCycle(ctx context.Context, w *Workload) {
	if !o.oneIn(3) {
		o.number++ // otherwise it uses its last uid again
	}
	first := o.rng.IntN(3)
	lease, held := o.lockImpatiently(ctx, w.CurrentKey(o.Record, first))
	if !held {
		return
	}
	pause(ctx, o.ms(0, 40))
	if o.oneIn(3) {
		o.extendImpatiently(lease)
	}
	if o.Redis && o.oneIn(8) { // some programs do not release a lock, but let it end soon
		lease.Exp = o.ms(100, 1000)
		o.extendImpatiently(lease)
		return
	}
	if o.oneIn(4) { // a nested lock, often against the order of another owner
		inner, held := o.lockImpatiently(ctx, w.CurrentKey(o.Record, first+1+o.rng.IntN(2)))
		if held && inner.Keys[0] != lease.Keys[0] {
			pause(ctx, o.ms(0, 20))
			o.unlockImpatiently(ctx, inner)
		}
	}
	o.unlockImpatiently(ctx, lease)
}

// lease is a lock that an owner was told of.
type lease struct {
	holdfast.LockRequest
	tokens []holdfast.Token
}

// hasty returns a ctx for a call, which often ends before a slow answer.
func (o *owner) impatientContext(wait time.Duration) (context.Context, context.CancelFunc) {
	timeout := o.ms(50, 500)
	switch o.rng.IntN(4) {
	case 0:
		timeout = o.ms(0, 5)
	case 1:
		timeout = 2 * callTime
	}
	return context.WithTimeout(context.Background(), wait+timeout)
}

// takeInHaste asks for a key, several times if there is no answer or the key is held.
func (o *owner) lockImpatiently(ctx context.Context, key string) (lease, bool) {
	req := holdfast.LockRequest{UID: o.uid(), Keys: holdfast.Keys(key), Exp: givenUpExp}
	for range 1 + o.rng.IntN(6) {
		if !o.Redis && o.oneIn(2) {
			req.Wait = o.ms(1, 500)
		}
		call, cancel := o.impatientContext(req.Wait / 2)
		grant, err := o.Lock(call, req)
		cancel()
		if err == nil {
			return lease{req, grant.Tokens}, true
		}
		if o.Redis && holdfast.ErrorCode(err) != holdfast.CodeLocked && o.oneIn(3) {
			// Redlock releases after each attempt that failed.
			o.releaseOnce(lease{req, []holdfast.Token{{Key: key}}})
		}
		if !pause(ctx, o.ms(1, 40)) {
			break
		}
	}
	return lease{}, false
}

func (o *owner) extendImpatiently(l lease) {
	call, cancel := o.impatientContext(0)
	defer cancel()
	o.Extend(call, holdfast.ExtendRequest{UID: l.UID, Tokens: l.tokens, Exp: l.Exp})
}

func (o *owner) releaseOnce(l lease) error {
	call, cancel := o.impatientContext(0)
	defer cancel()
	_, err := o.Unlock(call, holdfast.UnlockRequest{UID: l.UID, Tokens: l.tokens})
	return err
}

// releaseInHaste releases a lock. Without an answer it goes away, releases it again, or first locks the key again.
func (o *owner) unlockImpatiently(ctx context.Context, l lease) {
	for o.releaseOnce(l) != nil {
		switch o.rng.IntN(4) {
		case 0:
			return
		case 1, 2:
			pause(ctx, time.Duration(o.rng.Int64N(int64(2*o.Apart+1))))
			call, cancel := o.impatientContext(0)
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

// Leftovers returns calls that show the holds which owners that gave up have left behind, when their requests have
// ended. It waits until these holds may exist, but not for longer than it takes to be sure that they should not.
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
					h.UID, h.Version = h.Note, 0 // as in the calls of Redis clients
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
