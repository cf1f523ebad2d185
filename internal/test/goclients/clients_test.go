package goclients

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"holdfast/internal/test/goclients/testserver"
)

// connect returns two clients of a server.
func connect(t *testing.T) (a, b *redis.Client) {
	t.Helper()
	address := testserver.Start(t)
	a, b = redis.NewClient(&redis.Options{Addr: address}), redis.NewClient(&redis.Options{Addr: address})
	t.Cleanup(func() {
		a.Close()
		b.Close()
	})
	return a, b
}

func TestRedsync(t *testing.T) {
	a, b := connect(t)
	mutex := func(client *redis.Client) *redsync.Mutex {
		// Redsync gives each attempt only a twentieth of the TTL, so the TTL must be long.
		return redsync.New(goredis.NewPool(client)).NewMutex("go", redsync.WithExpiry(5*time.Minute), redsync.WithTries(1))
	}
	mine, other := mutex(a), mutex(b)
	if err := mine.Lock(); err != nil {
		t.Fatal(err)
	}
	if err := other.Lock(); err == nil {
		t.Fatal("two clients have the lock")
	}
	if extended, err := mine.Extend(); !extended || err != nil {
		t.Fatal(extended, err)
	}
	if released, err := mine.Unlock(); !released || err != nil {
		t.Fatal(released, err)
	}
	if released, err := mine.Unlock(); released || !errors.Is(err, redsync.ErrLockAlreadyExpired) {
		t.Fatal(released, err)
	}
	if err := mine.Lock(); err != nil {
		t.Fatal(err)
	}
	if err := a.PExpire(t.Context(), "go", 300*time.Millisecond).Err(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); other.Lock() != nil; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the lock is still held after a minute; want it to expire after 300 ms")
		}
	}
}

func TestRedislock(t *testing.T) {
	a, b := connect(t)
	// Without a deadline, Obtain uses the lock's TTL as its timeout.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	mine, err := redislock.New(a).Obtain(ctx, "go", 5*time.Second, &redislock.Options{Metadata: "a host"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := redislock.New(b).Obtain(ctx, "go", 5*time.Second, nil); !errors.Is(err, redislock.ErrNotObtained) {
		t.Fatal(err)
	}
	if err := mine.Refresh(ctx, time.Minute, nil); err != nil {
		t.Fatal(err)
	}
	if left, err := mine.TTL(ctx); left < 50*time.Second || err != nil {
		t.Fatal(left, err)
	}
	if err := mine.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if err := mine.Release(ctx); !errors.Is(err, redislock.ErrLockNotHeld) {
		t.Fatal(err)
	}
	if _, err := redislock.New(a).Obtain(ctx, "go", 300*time.Millisecond, nil); err != nil {
		t.Fatal(err)
	}
	retry := &redislock.Options{RetryStrategy: redislock.LinearBackoff(50 * time.Millisecond)}
	if _, err := redislock.New(b).Obtain(ctx, "go", 5*time.Second, retry); err != nil {
		t.Fatal(err)
	}
}
