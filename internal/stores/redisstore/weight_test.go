package redisstore

import (
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

func sharedAsk(key string, weight int32, limit int) holdfast.Ask {
	return holdfast.Ask{Key: key, Mode: holdfast.Shared, Weight: weight, Limit: limit}
}

// permits returns a request for some of the 64 permits of the key ram.
func permits(uid string, weight int32) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{sharedAsk("ram", weight, 64)}, Exp: time.Hour}
}

// lockPermits sends a request for permits, and retries it while the store is unavailable.
func lockPermits(t *testing.T, s *Store, uid string, weight int32) (grant holdfast.Grant, err error) {
	t.Helper()
	redistest.Eventually(t, "a response for "+uid, func() bool {
		grant, err = s.Lock(t.Context(), permits(uid, weight))
		return holdfast.ErrorCode(err) != holdfast.CodeUnavailable
	})
	return grant, err
}

func takePermits(t *testing.T, s *Store, uid string, weight int32) holdfast.Token {
	t.Helper()
	grant, err := lockPermits(t, s, uid, weight)
	if err != nil {
		t.Fatalf("%d permits for %s: %v", weight, uid, err)
	}
	return grant.Tokens[0]
}

// wantFreePermits checks that exactly the given number of permits is free, and takes them.
func wantFreePermits(t *testing.T, s *Store, free int32) {
	t.Helper()
	if _, err := lockPermits(t, s, "too heavy", free+1); holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Errorf("%d permits: got %v, want locked", free+1, err)
	}
	takePermits(t, s, "the rest", free)
}

// waitForPermits starts a request that has to wait, and returns a channel that receives its result.
func waitForPermits(t *testing.T, s *Store, req holdfast.LockRequest) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	req.Wait = time.Minute
	go func() {
		_, err := s.Lock(t.Context(), req)
		result <- err
	}()
	redistest.Eventually(t, req.UID+" waits", func() bool { return s.hasPosition(req.UID) })
	return result
}

func TestWeightsAddNoWorkToALargeRelease(t *testing.T) {
	t.Parallel()
	for _, function := range []string{"entry(member)", "grantable(r)"} {
		s, work := counting(t, function)
		calls := map[int32]int{}
		for _, weight := range []int32{0, 2} {
			key := fmt.Sprint("weight", weight)
			put(t, s, "writer", statusGranted, holdfast.Ask{Key: key})
			for i := range crowd {
				put(t, s, fmt.Sprint(key, "-owner", i), statusWaiting, sharedAsk(key, weight, crowd*max(1, int(weight))))
			}
			work()
			if _, err := s.run(t.Context(), s.scripts.force, key, "", "0", "", "", "0"); err != nil {
				t.Fatal(err)
			}
			calls[weight] = work()
			if got := len(holders(t, s, key)); got != crowd {
				t.Fatalf("%s: got %d holders, want %d", key, got, crowd)
			}
		}
		if calls[2] > calls[0] {
			t.Errorf("%s: got %d calls with weights, want at most the %d without", function, calls[2], calls[0])
		}
	}
}

// This is the last case in testdata/rules/weights of the lock table.
func TestGrantWakesHeavyWaiterThatWasEvaluatedBefore(t *testing.T) {
	t.Parallel()
	s := withoutBackground(t, redistest.Start(t), defaultScripts(), "here")
	grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "other", Keys: holdfast.Keys("x", "u"), Exp: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	put(t, s, "forever", statusGranted, holdfast.Ask{Key: "z"})
	put(t, s, "v", statusWaiting, sharedAsk("y", 0, 1), holdfast.Ask{Key: "z"})
	put(t, s, "first", statusWaiting, sharedAsk("x", 2, 4), sharedAsk("y", 0, 0))
	put(t, s, "second", statusWaiting, sharedAsk("x", 3, 8))
	put(t, s, "v", statusWaiting, sharedAsk("y", 0, 0), holdfast.Ask{Key: "u"})
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "other", Tokens: grant.Tokens}); err != nil {
		t.Fatal(err)
	}
	if got := holders(t, s, "x"); len(got) != 2 {
		t.Errorf("got the holders %+v, want first and second", got)
	}
}

// A failover loses the unlock of a light hold, because its server has crashed. The owner's later
// request for more permits must not be granted as a renewal of that hold.
func TestRestoredWaiterDoesNotRenewLighterHold(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	s, crashing := openOver(t, proxy.URL()), openKillable(t, proxy.URL())
	other, light := takePermits(t, s, "other", 40), takePermits(t, s, "owner", 8)
	replica := staleReplica(t, primary)
	unlock(t, crashing, "owner", light)
	crashing.kill()
	waiting := waitForPermits(t, s, permits("owner", 40))
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, s, "any", "any")
	unlock(t, s, "other", other)
	if !isQueued(t, s, "owner", "ram") {
		t.Fatalf("the request has left the queue; the holders are %+v", holders(t, s, "ram"))
	}
	unlock(t, s, "owner", light)
	wantGrant(t, "the request for 40 permits", waiting)
	wantFreePermits(t, s, 24)
}

func TestHistoryHasWeights(t *testing.T) {
	t.Parallel()
	url := redistest.Start(t).URL()
	s, other := openOver(t, url), openOver(t, url)
	takePermits(t, s, "current", 2)
	unlock(t, s, "unlocked", takePermits(t, other, "unlocked", 3)) // s knows only the record in Redis
	req := permits("gave up", 63)
	req.Wait = time.Millisecond
	if _, err := s.Lock(t.Context(), req); holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Fatalf("got %v, want locked", err)
	}
	history, err := s.History(t.Context(), holdfast.HistoryRequest{Key: "ram"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	weights := map[string]int32{}
	for _, h := range history.Holds {
		weights[h.UID] = h.Weight
	}
	for _, w := range history.Abandoned {
		weights[w.UID] = w.Weight
	}
	if got, want := fmt.Sprint(weights), "map[current:2 gave up:63 unlocked:3]"; got != want {
		t.Errorf("got the weights %s, want %s", got, want)
	}
}
