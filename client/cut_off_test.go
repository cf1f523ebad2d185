package client_test

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
	"holdfast/internal/wire/messages"
)

// cutOffStore is a store that is cut off from its cluster until a given time. It rejects a request
// after the delay that its rejectsAfter field returns.
type cutOffStore struct {
	storeapi.Store
	until        time.Time
	rejectsAfter func() time.Duration
}

func (s cutOffStore) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func (s cutOffStore) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if time.Now().After(s.until) {
		return s.Store.Lock(ctx, req)
	}
	timing.Sleep(ctx, s.rejectsAfter())
	return holdfast.Grant{}, messages.NoLeader()
}

func TestWaiterOutlastsACutOffOfAllNodes(t *testing.T) {
	const patience, detection = 5 * time.Second, 1500 * time.Millisecond
	for name, test := range map[string]struct {
		patience, wait, rejectsAfter, outage time.Duration
		failsWithin                          time.Duration // zero if the request succeeds
	}{
		"short outage":           {patience, time.Hour, detection, 8 * time.Second, 0},
		"long outage":            {patience, time.Hour, detection, time.Minute, 13 * time.Second},
		"short wait":             {patience, 2 * time.Second, detection, time.Minute, 7 * time.Second},
		"no patience":            {-1, time.Hour, detection, time.Minute, 2 * time.Second},
		"sent during the outage": {patience, time.Hour, 0, time.Minute, patience},
	} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			began := time.Now()
			w.network.serve(t, "two", cutOffStore{w.store, began.Add(test.outage), func() time.Duration { return test.rejectsAfter - time.Since(began) }})
			c := connectWith(t, client.Options{Patience: test.patience, Transport: w.network.transport(t)}, "two")
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: test.wait})
			if took := time.Since(began); (err != nil) != (test.failsWithin > 0) || err != nil && took > test.failsWithin {
				t.Errorf("%s: got %v after %v, want a failure within %v, or success if that is zero", name, err, took, test.failsWithin)
			}
		})
	}
}
