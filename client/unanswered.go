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

// unansweredUnlocks lists the unlocks that got no response. The client must remember them to
// prevent this race:
//  1. An unlock is delayed in the network, and the client gives up on it.
//  2. The same owner locks the same keys again. The old hold still exists, so the server returns
//     the same token.
//  3. The delayed unlock arrives and releases the hold that the program is now using.
//
// The client therefore completes these unlocks before it sends a new request for the keys. The new
// grant then has a higher version, which the delayed unlock does not match.
type unansweredUnlocks struct {
	count atomic.Int64 // len(all); lets a lock request skip mu when there are none

	mu  sync.Mutex
	all []*unansweredUnlock // oldest first
}

type unansweredUnlock struct {
	holdfast.UnlockRequest
	since clock.Instant // when the unlock failed
}

// The client forgets an unanswered unlock after maxUnansweredTime, which is the longest possible
// TTL, or when there are maxUnanswered newer ones.
const (
	maxUnansweredTime = holdfast.MaxExp
	maxUnanswered     = 10_000
)

// add records req. It returns false if an identical unlock is already recorded.
func (u *unansweredUnlocks) add(req holdfast.UnlockRequest) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(u.all, func(known *unansweredUnlock) bool {
		return known.UID == req.UID && slices.Equal(known.Tokens, req.Tokens)
	}) {
		return false
	}
	req.Tokens, req.Returned = slices.Clone(req.Tokens), nil // the caller may reuse both after its call returns
	u.all = append(u.all, &unansweredUnlock{req, clock.Now()})
	for len(u.all) > maxUnanswered || u.all[0].since.Elapsed() > maxUnansweredTime {
		u.all = u.all[1:]
	}
	u.count.Store(int64(len(u.all)))
	return true
}

// remove removes unlock if it is still in the list.
func (u *unansweredUnlocks) remove(unlock *unansweredUnlock) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = slices.DeleteFunc(u.all, func(other *unansweredUnlock) bool { return other == unlock })
	u.count.Store(int64(len(u.all)))
}

// of returns the unanswered unlocks that uid sent. It includes an unlock only if the match function
// returns true for at least one of its tokens.
func (u *unansweredUnlocks) of(uid string, match func(holdfast.Token) bool) (found []*unansweredUnlock) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, unlock := range u.all {
		if unlock.UID == uid && slices.ContainsFunc(unlock.Tokens, match) {
			found = append(found, unlock)
		}
	}
	return found
}

// finishUnlocks completes uid's outstanding unlocks, so that none of them can release a later
// grant. It waits for the unlocks that are in flight, and retries those that got no response. An
// unlock is included only if match returns true for at least one of its tokens.
//
// finishUnlocks fails if no server is available within timeout, which has the same meaning as
// rpc.Call.Timeout.
func (c *Client) finishUnlocks(ctx context.Context, uid string, timeout time.Duration, match func(holdfast.Token) bool) error {
	if err := c.inFlight.await(ctx, uid, match); err != nil {
		return err
	}
	if c.unanswered.count.Load() == 0 {
		return nil
	}
	for _, unlock := range c.unanswered.of(uid, match) {
		_, err := c.caller.Do(ctx, &rpc.Call{Op: wire.OpUnlock, Unlock: unlock.UnlockRequest, Timeout: timeout})
		if !rpc.Responded(ctx, err) {
			if rejection, rejected := errors.AsType[*holdfast.Error](err); rejected {
				before := *rejection
				// The error's OutcomeUnknown field refers to the unlock. However, the caller will
				// return this error as the result of its own lock request or renewal. That call has
				// not been sent yet and cannot have taken effect, so clear the field.
				before.OutcomeUnknown = false
				err = &before
			}
			return err
		}
		c.unanswered.remove(unlock)
	}
	return nil
}

// outage records how long the servers have been failing to respond. It counts only the calls that
// end a hold, such as unlocks. unlockTime subtracts the length of the outage from the timeouts of
// later unlocks. The fields are meaningful only while caller.InOutage is set.
type outage struct {
	mu    sync.Mutex
	began time.Time // when the first failed call started
	last  time.Time // when the most recent call failed
}

// maxOutageGap is the longest gap between two failed calls that count as the same outage. The limit
// can be short, because outages are tracked for a program that is shutting down. Such a program
// makes its calls back to back.
const maxOutageGap = rpc.DefaultTimeout

// recordOutage records that a call got no response. The began argument is when the call started.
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

// outageAges returns the time since the current outage started and the time since its most recent
// failure. Both are zero if there is no outage.
func (c *Client) outageAges() (first, last time.Duration) {
	if !c.caller.InOutage.Load() {
		return 0, 0
	}
	o := &c.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	now := monotonic.Now()
	last = now.Sub(o.last)
	if last > maxOutageGap {
		return 0, 0
	}
	return now.Sub(o.began), last
}
