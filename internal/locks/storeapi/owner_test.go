package storeapi

import (
	"testing"
	"time"
)

func TestOnlyOwnersOnTheRedisPortHaveNoDueTime(t *testing.T) {
	for uid, want := range map[string]time.Duration{
		"redis-client/10.0.3.7:51234/mmenjtnmrf5wb1":         0,
		"billing-redis-client/web/1/mmenjtnmrf5wb90z":        0,
		"redis-client/4711/mmenjtnmrf5wb1000000":             0,
		"redis-client/abcdefabcdefabcdefabcdefabcdef01":      0, // LOCK
		"team/redis-client/0123456789abcdef0123456789abcdef": 0,
		"redis-client/4711/MMENJTNMRF5WBABC":                 time.Second, // the Go client
		"app-redis-client/web-1/4711/once-MMENJTNMRF5WBABC":  time.Second,
		"app-redis-client/4711/09f2c41d07ab3e5581c0":         time.Second, // Python or TypeScript
		"app-redis-client/4711/abcdef234567abcdef23":         time.Second,
		"redis-client/worker-1":                              time.Second,
		"redis-client/nightly-invoice-export-worker-01":      time.Second, // as long as a hash
		"redis-client/0123456789abcdef0123456789abcdef0":     time.Second,
		"web-1/4711/mmenjtnmrf5wb1":                          time.Second,
		"web-1/0123456789abcdef0123456789abcdef":             time.Second,
	} {
		if got := RenewalDue(uid, 6*time.Second, time.Second); got != want {
			t.Errorf("RenewalDue(%q, 6s, 1s) = %v, want %v", uid, got, want)
		}
	}
}
