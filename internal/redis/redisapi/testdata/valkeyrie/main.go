// Command valkeyrie tests the locks of the valkeyrie library against the server at HOST and PORT,
// which are its arguments. The library relies on keyspace notifications to learn that a lock has
// been released.
package main

import (
	"context"
	"log"
	"net"
	"os"
	"time"

	"github.com/kvtools/redis"
	"github.com/kvtools/valkeyrie/store"
)

// newLock creates a new client and returns its lock for key, which has a TTL of 3 s and has not
// been acquired yet.
func newLock(key string) store.Locker {
	ctx := context.Background()
	client, err := redis.NewWithCodec(ctx, []string{net.JoinHostPort(os.Args[1], os.Args[2])}, nil, &redis.JSONCodec{})
	if err != nil {
		log.Fatal(err)
	}
	lock, err := client.NewLock(ctx, key, &store.LockOptions{Value: []byte("node"), TTL: 3 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	return lock
}

// next makes a second client wait for key, which must be locked, and then calls the function end to
// free it. It returns the second client's lock, and exits with an error if that client does not get
// the lock soon.
func next(key string, end func()) store.Locker {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	lock, done := newLock(key), make(chan error, 1)
	go func() {
		_, err := lock.Lock(context.WithoutCancel(ctx))
		done <- err
	}()
	select {
	case err := <-done:
		log.Fatalf("%s: two clients have the lock: %v", key, err)
	case <-time.After(500 * time.Millisecond):
	}
	end()
	select {
	case err := <-done:
		if err != nil {
			log.Fatalf("%s: the waiting client failed: %v", key, err)
		}
	case <-time.After(20 * time.Second):
		log.Fatalf("%s: the waiting client was not woken", key)
	}
	return lock
}

func main() {
	first := newLock("valkeyrie")
	if _, err := first.Lock(context.Background()); err != nil {
		log.Fatal(err)
	}
	second := next("valkeyrie", func() {
		if err := first.Unlock(context.Background()); err != nil {
			log.Fatalf("the lock could not be released: %v", err)
		}
	})
	if err := second.Unlock(context.Background()); err != nil {
		log.Fatal(err)
	}

	ctx, die := context.WithCancel(context.Background())
	if _, err := newLock("valkeyrie-dies").Lock(ctx); err != nil {
		log.Fatal(err)
	}
	if err := next("valkeyrie-dies", die).Unlock(context.Background()); err != nil {
		log.Fatal(err)
	}
}
