package main

import (
	"errors"
	"fmt"
	"log"
	"strings"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"holdfast/internal/test/goclients/testserver"
	"holdfast/internal/test/logtest"
)

// expireAndTakeOver shortens the TTL of the lock on key, and locks the key with the value "rival"
// once that lock has expired.
func expireAndTakeOver(t *testing.T, rival *redis.Client, key string) {
	t.Helper()
	if held, err := rival.PExpire(t.Context(), key, time.Millisecond).Result(); !held || err != nil {
		t.Fatalf("PEXPIRE returned %t and %v, want the key to be locked during the work", held, err)
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		locked, err := rival.SetNX(t.Context(), key, "rival", time.Hour).Result()
		if err != nil {
			t.Fatal(err)
		}
		if locked {
			return
		}
	}
	t.Fatal("the lock is still held after a minute, want it to expire")
}

func TestWithLockWarnsOnlyIfTheLockHasExpired(t *testing.T) {
	const key = "invoice/2031"
	for _, expires := range []bool{false, true} {
		for _, result := range []error{nil, errors.New("the database is down")} {
			t.Run(fmt.Sprintf("expires=%t,result=%v", expires, result), func(t *testing.T) {
				var output logtest.Log
				defer log.SetOutput(log.Writer())
				log.SetOutput(&output)
				address := testserver.Start(t)
				rival := redis.NewClient(lockOptions(address))
				defer rival.Close()

				err := withLock(t.Context(), newRedsync(address), key, func(*redsync.Mutex) error {
					if expires {
						expireAndTakeOver(t, rival, key)
					}
					return result
				})
				if !errors.Is(err, result) {
					t.Errorf("got the error %v, want the result of the work, %v", err, result)
				}
				warned := strings.Contains(output.String(), "the lock "+key+" may have expired during the work: ")
				if warned != expires {
					t.Errorf("got the log %q, want a warning: %t", output.String(), expires)
				}
				owner, err := rival.Get(t.Context(), key).Result()
				if expires && owner != "rival" {
					t.Errorf("GET returned %q and %v afterwards, want the rival's lock", owner, err)
				}
				if !expires && !errors.Is(err, redis.Nil) {
					t.Errorf("GET returned %q and %v afterwards, want a free key", owner, err)
				}
			})
		}
	}
}
