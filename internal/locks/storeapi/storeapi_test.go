package storeapi_test

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// StartLock defers any waiting to the Call, and Do finishes it.
func TestStartLock(t *testing.T) {
	for name, test := range map[string]struct {
		key   string
		wait  time.Duration
		waits bool
		code  holdfast.Code
	}{
		"free key":                    {"free", time.Second, false, ""},
		"held key":                    {"held", 0, false, holdfast.CodeLocked},
		"held key, until the timeout": {"held", time.Second, true, holdfast.CodeLocked},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				store := memory.New()
				defer store.Close()
				if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("held"), Exp: time.Hour}); err != nil {
					t.Fatal(err)
				}
				req := holdfast.LockRequest{UID: "b", Keys: holdfast.Keys(test.key), Wait: test.wait}
				lock, err := store.StartLock(t.Context(), req)
				if (lock.Wait != nil) != test.waits {
					t.Errorf("something is left: %v, want %v", lock.Wait != nil, test.waits)
				}
				if err == nil {
					_, _ = lock.Finish(t.Context())
				}
				for _, wrap := range servicetest.CallStyles {
					grant, err := storeapi.Do(t.Context(), wrap(store).StartLock, req)
					if holdfast.ErrorCode(err) != test.code || (err == nil) != (len(grant.Tokens) == 1) {
						t.Errorf("got %v, %v, want the code %q", grant, err, test.code)
					}
				}
			})
		})
	}
}
