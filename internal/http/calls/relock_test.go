package calls

import (
	"testing"

	"holdfast"
)

func TestRelockWaitsOnlyForEarlierUnlocks(t *testing.T) {
	var log unlockLog
	tokens := []holdfast.Token{{Key: "k", Version: 1}}
	call := &lockCall{LockRequest: holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("k")}}
	earlier := log.begin(nil, "me", tokens)
	horizon := log.now()
	later := log.begin(nil, "me", tokens)
	log.begin(nil, "me", tokens)

	log.end(later, "me", tokens)
	if overlaps, waits := log.overlaps(call, horizon); !overlaps || !waits {
		t.Errorf("with the earlier unlock in flight: overlaps %t, waits %t; want true, true", overlaps, waits)
	}
	log.end(earlier, "me", tokens)
	if overlaps, waits := log.overlaps(call, horizon); !overlaps || waits {
		t.Errorf("with only a later unlock in flight: overlaps %t, waits %t; want true, false", overlaps, waits)
	}
}
