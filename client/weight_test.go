package client_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
)

func permitsOf(weight int32, limit int) []holdfast.Ask {
	return []holdfast.Ask{{Key: "ram", Mode: holdfast.Shared, Limit: limit, Weight: weight}}
}

func TestNestedRequestAddsTheWeightsOfItsOuterLocks(t *testing.T) {
	type step struct {
		uid    string
		weight int32
		limit  int
	}
	for name, test := range map[string]struct {
		steps []step // from the outermost lock to the request under test
		want  holdfast.Code
	}{
		"too heavy":                    {[]step{{"a", 40, 64}, {"b", 40, 64}}, holdfast.CodeDeadlock},
		"fits exactly":                 {[]step{{"a", 40, 64}, {"b", 24, 64}}, ""},
		"two outer locks":              {[]step{{"a", 30, 64}, {"b", 30, 64}, {"c", 5, 64}}, holdfast.CodeDeadlock},
		"unweighted inside a full one": {[]step{{"a", 64, 64}, {"b", 0, 64}}, holdfast.CodeDeadlock},
		"no weights":                   {[]step{{"a", 0, 2}, {"b", 0, 2}, {"c", 0, 2}}, holdfast.CodeLocked},
		"no limit":                     {[]step{{"a", 64, 64}, {"b", 0, 0}}, ""},
		"an owner counts once":         {[]step{{"a", 30, 64}, {"a", 30, 64}, {"b", 30, 64}}, ""},
		"a holder needs no permits":    {[]step{{"a", 40, 64}, {"b", 40, 100}, {"a", 40, 64}}, ""},
		"above the limit":              {[]step{{"a", 1, 64}, {"b", 65, 64}}, holdfast.CodeInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				ctx, last := t.Context(), test.steps[len(test.steps)-1]
				for _, s := range test.steps[:len(test.steps)-1] {
					held, err := w.client.Hold(ctx, permitsOf(s.weight, s.limit), client.UID(s.uid))
					if err != nil {
						t.Fatal(err)
					}
					defer held.Unlock(t.Context())
					ctx = held.Context()
				}
				keys := permitsOf(last.weight, last.limit)
				doErr := w.client.Do(ctx, keys, nothing, client.UID(last.uid), client.Wait(time.Minute))
				_, lockErr := w.client.Lock(ctx, holdfast.LockRequest{UID: last.uid, Keys: keys, Wait: time.Minute})
				for _, err := range []error{doErr, lockErr} {
					if holdfast.ErrorCode(err) != test.want || test.want == "" && err != nil {
						t.Errorf("got %v, want the code %q", err, test.want)
					}
				}
			})
		})
	}
}

// nodeIsDown is a store that rejects weights, like a cluster in which one node is down.
type nodeIsDown struct{ storeapi.Store }

func (s nodeIsDown) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	if req.Keys[0].Weight > 0 {
		return storeapi.Call[holdfast.Grant]{}, holdfast.Unavailable(nil, "weight: node n3 is unreachable")
	}
	return s.Store.StartLock(ctx, req)
}

func TestWeightedRequestSaysWhyItWaitsAndKeepsItsConnection(t *testing.T) {
	for _, hosts := range [][]string{{"two"}, {"two", "one"}} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			log := recordLog(t, &logRecorder{})
			w.network.serve(t, "two", nodeIsDown{w.store})
			w.client = w.network.client(t, hosts...)
			w.check()
			stream := w.network.connections()
			began := time.Now()
			err := w.client.Do(t.Context(), permitsOf(40, 64), nothing)
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || !strings.Contains(err.Error(), "n3 is unreachable") {
				t.Errorf("%q: got %v, want an error that names the node", hosts, err)
			}
			if took := time.Since(began); took < defaultPatience-3*time.Second || took > defaultPatience {
				t.Errorf("%q: the call took %v, want about %v", hosts, took, defaultPatience)
			}
			log.want(t, "WARN a weighted lock request is waiting for the servers")
			w.check()
			if got := w.network.connections() - stream; got != 0 {
				t.Errorf("%q: got %d new connections, want none", hosts, got)
			}
		})
	}
}
