// Command migration is the Go worker of TestMigrationFromRedis in cmd/holdfast, which describes its
// argument and output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"holdfast"
	"holdfast/client"
)

const (
	name  = "counter-lock"
	pause = 20 * time.Millisecond
)

var data = redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDR")})

// increment loses updates unless the callers exclude each other.
func increment(ctx context.Context) error {
	value, err := data.Get(ctx, "counter").Int()
	if err != nil {
		return err
	}
	time.Sleep(pause)
	_, err = data.TxPipelined(ctx, func(tx redis.Pipeliner) error {
		tx.Set(ctx, "counter", value+1, 0)
		tx.Incr(ctx, "increments")
		return nil
	})
	if err == nil {
		fmt.Print(".")
	}
	return err
}

func main() {
	ctx := context.Background()
	locks, err := client.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()
	work := func(*redsync.Mutex) error { return increment(ctx) }
	step := map[string]func() error{
		"redis":       func() error { return withLock(ctx, oldLocks, name, work) },
		"both":        func() error { return withBothLocks(ctx, name, increment) },
		"holdfast":    func() error { return withLock(ctx, newLocks, name, work) },
		"both-native": func() error { return withBothLocksNative(ctx, locks, name, increment) },
		"holdfast-native": func() error {
			return locks.Do(ctx, holdfast.Keys(name), func(ctx context.Context, _ []holdfast.Token) error { return increment(ctx) })
		},
	}[os.Args[1]]

	running, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
			log.Print(err)
		}
	}()
	for running.Err() == nil {
		if err := step(); err != nil {
			log.Print(err) // redsync gives up after a number of tries, even if the lock is merely busy
		}
		time.Sleep(3 * pause)
	}
}
