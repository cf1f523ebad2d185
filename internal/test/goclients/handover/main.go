// Command handover is like internal/bench/redis/handover, but uses the redsync mutex:
//
//	handover WAITERS TURNS HOLD SPREAD HOST:PORT
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"os"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"holdfast/internal/bench"
)

func main() {
	turns, args, err := bench.ParseTurns(os.Args[1:])
	if err == nil {
		db := redis.NewClient(&redis.Options{Addr: args[0], PoolSize: turns.Waiters + 1})
		locks := redsync.New(goredis.NewPool(db))
		err = turns.Run(context.Background(), rand.Text(), os.Stdout, func(int) bench.Owner { return &owner{locks: locks} })
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "handover:", err)
		os.Exit(1)
	}
}

// owner is a bench.Owner that uses redsync's defaults, except that it does not give up after 32
// attempts.
type owner struct {
	locks *redsync.Redsync
	mutex *redsync.Mutex
}

func (o *owner) Lock(ctx context.Context, key string) error {
	o.mutex = o.locks.NewMutex(key, redsync.WithTries(math.MaxInt))
	return o.mutex.LockContext(ctx)
}

func (o *owner) Unlock(ctx context.Context, _ string) error {
	_, err := o.mutex.UnlockContext(ctx)
	return err
}
