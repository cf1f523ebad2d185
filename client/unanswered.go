package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

// unansweredUnlocks has the unlocks that have failed without an answer. A server may carry one out later, when the same
// owner has asked for the same keys again on another connection and was granted the hold that it still had. So the client
// unlocks once more before it asks: a later grant then has a later version, which no earlier request names.
type unansweredUnlocks struct {
	count atomic.Int64 // of unlocks: Lock must stay fast without any

	mu  sync.Mutex
	all []*unansweredUnlock // the oldest first
}

type unansweredUnlock struct {
	holdfast.UnlockRequest
	since clock.Instant // when it had failed
}

// The client forgets an unlock after maxUnansweredTime, the longest time that a hold lasts without an extension, or when
// there are maxUnanswered newer ones.
const (
	maxUnansweredTime = holdfast.MaxExp
	maxUnanswered     = 10_000
)

// add adds an unlock. It returns false if that was added before.
func (u *unansweredUnlocks) add(req holdfast.UnlockRequest) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(u.all, func(known *unansweredUnlock) bool {
		return known.UID == req.UID && slices.Equal(known.Tokens, req.Tokens)
	}) {
		return false
	}
	req.Tokens, req.Returned = slices.Clone(req.Tokens), nil // the caller may change both after its call
	u.all = append(u.all, &unansweredUnlock{req, clock.Now()})
	for len(u.all) > maxUnanswered || u.all[0].since.Elapsed() > maxUnansweredTime {
		u.all = u.all[1:]
	}
	u.count.Store(int64(len(u.all)))
	return true
}

// remove removes an unlock, unless another call has done so.
func (u *unansweredUnlocks) remove(unlock *unansweredUnlock) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = slices.DeleteFunc(u.all, func(other *unansweredUnlock) bool { return other == unlock })
	u.count.Store(int64(len(u.all)))
}

// of returns the unlocks of an owner that name one of these tokens.
func (u *unansweredUnlocks) of(uid string, named func(holdfast.Token) bool) (found []*unansweredUnlock) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, unlock := range u.all {
		if unlock.UID == uid && slices.ContainsFunc(unlock.Tokens, named) {
			found = append(found, unlock)
		}
	}
	return found
}

// finishUnlocks completes the unlocks of uid that have a token for which named returns true: it
// waits for those in flight, and retries those that got no response. It fails if no server can
// serve; see rpc.Call.Timeout.
func (c *Client) finishUnlocks(ctx context.Context, uid string, timeout time.Duration, named func(holdfast.Token) bool) error {
	if err := c.inFlight.await(ctx, uid, named); err != nil {
		return err
	}
	if c.unanswered.count.Load() == 0 {
		return nil
	}
	for _, unlock := range c.unanswered.of(uid, named) {
		_, err := c.caller.Do(ctx, &rpc.Call{Op: wire.OpUnlock, Unlock: unlock.UnlockRequest, Timeout: timeout})
		if !rpc.Responded(ctx, err) {
			if rejection, rejected := errors.AsType[*holdfast.Error](err); rejected {
				before := *rejection
				before.OutcomeUnknown = false // the request of the caller was not sent
				err = &before
			}
			return err
		}
		c.unanswered.remove(unlock)
	}
	return nil
}

// outage is the time for which no server has answered the calls with which holds end.
type outage struct {
	mu    sync.Mutex
	began time.Time // when the first of them began
	last  time.Time // when the last one had failed
}

// maxPause is the longest pause between calls of the same outage. A program that ends makes them in a row.
const maxOutageGap = rpc.DefaultTimeout

// noAnswer notes a call that began at a time and has failed without an answer.
func (c *Client) recordOutage(began time.Time) {
	o := &c.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if !c.caller.InOutage.Load() || began.Sub(o.last) > maxOutageGap {
		o.began = began
	}
	o.last = monotonic.Now()
	c.caller.InOutage.Store(true)
}

// outageAges returns the time since the first call of an outage began, and since the last one failed; zero if there is none.
func (c *Client) outageAges() (first, last time.Duration) {
	if !c.caller.InOutage.Load() {
		return 0, 0
	}
	o := &c.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	now := monotonic.Now()
	if last = now.Sub(o.last); last > maxOutageGap {
		return 0, 0
	}
	return now.Sub(o.began), last
}
