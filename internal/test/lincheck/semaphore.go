package lincheck

import (
	"context"
	"slices"

	"holdfast"
)

// This file simulates owners that take several permits of a semaphore; see Workload.Weights.

// The owners that compete for one semaphore request up to heaviest of its permits. Two heavy owners
// never fit together, whereas a service that counted owners would admit a whole group.
const (
	semaphoreLimit = 8
	heaviest       = 6
)

// addWeight sometimes gives the shared ask a weight, and raises its limit to make room for it. An
// owner cannot change its weight, so it keeps the weight of a key that it believes it holds.
func (o *owner) addWeight(ask *holdfast.Ask) {
	switch {
	case o.weights == nil:
	case slices.ContainsFunc(o.held, func(token holdfast.Token) bool { return token.Key == ask.Key }):
		ask.Weight = o.weights[ask.Key]
	case o.oneIn(2):
		ask.Weight = 2 + o.rng.Int32N(2)
	}
	ask.Limit += int(ask.Weight)
}

// takePermitsRepeatedly takes a random number of permits of the same semaphore in a loop. It uses a
// new uid each time, so that the history reveals the order of the requests.
func (o *owner) takePermitsRepeatedly(ctx context.Context) {
	for pause(ctx, o.ms(0, 40)) {
		o.number++
		if o.oneIn(3) {
			call, cancel := bounded(ctx, callTime)
			o.Get(call, o.keys[0])
			cancel()
		}
		req := holdfast.LockRequest{UID: o.uid(), Keys: o.somePermits(), Exp: o.ms(100, 400)}
		if !o.oneIn(4) {
			req.Wait = o.ms(500, 4000)
		}
		timeout := req.Wait + callTime
		if o.oneIn(8) {
			timeout = o.ms(0, 100)
		}
		call, cancel := bounded(ctx, timeout)
		grant, err := o.Lock(call, req)
		cancel()
		if err == nil {
			o.usePermits(ctx, req, grant)
		} else if holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
			// Each request with an unknown outcome slows down the search for an order, and a long
			// outage would leave thousands of them.
			pause(ctx, o.ms(100, 400))
		}
	}
}

func (o *owner) somePermits() []holdfast.Ask {
	return []holdfast.Ask{{Key: o.keys[0], Mode: holdfast.Shared, Limit: semaphoreLimit, Weight: 1 + o.rng.Int32N(heaviest)}}
}

// usePermits keeps the grant of req for a while, and then usually releases it.
func (o *owner) usePermits(ctx context.Context, req holdfast.LockRequest, grant holdfast.Grant) {
	pause(ctx, o.ms(0, 60))
	call, cancel := bounded(ctx, callTime)
	defer cancel()
	if o.oneIn(6) {
		// Lock again, half of the time with a new weight. Another weight must not renew the hold.
		req.Wait = 0
		if o.oneIn(2) {
			req.Keys = o.somePermits()
		}
		if again, err := o.Lock(call, req); err == nil {
			grant = again
		}
	}
	if !o.oneIn(10) { // one time in ten, skip the unlock and let the hold expire
		o.Unlock(call, holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens})
	}
}
