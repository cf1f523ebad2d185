// Command handover measures how quickly a lock passes to its next owner, for
// script/bench-handover.sh:
//
//	handover WAITERS TURNS HOLD SPREAD go URL             the Go client
//	handover WAITERS TURNS HOLD SPREAD LOCK HOST:PORT     the LOCK command on the Redis port
//	handover WAITERS TURNS HOLD SPREAD command PROGRAM…   a wrapper such as flock or holdfast run
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/bench"
)

func main() { bench.Main("handover", run) }

func run(ctx context.Context) error {
	turns, args, err := bench.ParseTurns(os.Args[1:])
	if err != nil {
		return err
	}
	if len(args) < 2 {
		return errors.New("what to measure is missing")
	}
	var owner func(int) bench.Owner
	switch args[0] {
	case "go":
		locks, err := client.New(args[1])
		if err != nil {
			return err
		}
		defer locks.Close()
		owner = func(int) bench.Owner { return &holder{locks: locks} }
	case "LOCK":
		db := redis.NewClient(&redis.Options{Addr: args[1], PoolSize: turns.Waiters + 1, ReadTimeout: -1})
		defer db.Close()
		owner = func(int) bench.Owner { return &waiter{db: db} }
	case "command":
		owner = func(int) bench.Owner { return &command{args: args[1:]} }
	default:
		return fmt.Errorf("%q cannot be measured", args[0])
	}
	return turns.Run(ctx, "handover/"+rand.Text(), os.Stdout, owner)
}

// holder is a bench.Owner that uses the Go client.
type holder struct {
	locks *client.Client
	held  *client.Held
}

func (h *holder) Lock(ctx context.Context, key string) (err error) {
	h.held, err = h.locks.Hold(ctx, holdfast.Keys(key))
	return err
}

func (h *holder) Unlock(ctx context.Context, _ string) error { return h.held.Unlock(ctx) }

// waiter is a bench.Owner that uses the LOCK command.
type waiter struct {
	db    *redis.Client
	value string
}

func (w *waiter) Lock(ctx context.Context, key string) error {
	w.value = rand.Text()
	for {
		// go-redis does not interrupt a command when ctx is cancelled, so wait only 2 s at a time.
		err := w.db.Do(ctx, "LOCK", w.value, 30_000, 2_000, key).Err()
		if err != redis.Nil || ctx.Err() != nil {
			return err
		}
	}
}

func (w *waiter) Unlock(ctx context.Context, key string) error {
	return w.db.Do(ctx, "DELEX", key, "IFEQ", w.value).Err()
}
