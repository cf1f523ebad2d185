// Command goredis runs the load of `holdfast bench` against the usual Redis lock, using go-redis:
// SET NX PX to acquire, and a compare-and-delete script to release. It is in a separate module so
// that Holdfast itself does not depend on go-redis.
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/alecthomas/kong"
	"github.com/redis/go-redis/v9"

	"holdfast/internal/bench"
	"holdfast/internal/platform/timing"
)

type command struct {
	bench.Load
	Addr  string        `default:"localhost:6379" placeholder:"HOST:PORT" help:"Redis to measure."`
	Conns int           `placeholder:"N" help:"Connections that the clients share; without it one for each."`
	Exp   time.Duration `default:"30s" placeholder:"DURATION" help:"How long a key lives."`
	Poll  time.Duration `default:"1ms" placeholder:"DURATION" help:"How long to rest before asking again for a key that is taken."`
	JSON  bool          `name:"json" help:"Print the result as one line of JSON, latencies in microseconds."`
}

func main() {
	var c command
	kong.Parse(&c, kong.Name("goredis"), kong.Description("Measures locks with go-redis."))
	bench.Main("goredis", c.run)
}

func (c *command) run(ctx context.Context) error {
	c.Conns = cmp.Or(c.Conns, c.Clients)
	db := redis.NewClient(&redis.Options{Addr: c.Addr, PoolSize: c.Conns})
	defer db.Close()
	if err := unlock.Load(ctx, db).Err(); err != nil {
		return err
	}
	result, err := bench.Run(ctx, c.Load, func(_ int, uid string) bench.Owner { return &owner{c, db, uid} })
	if err != nil {
		return err
	}
	result.Target, result.Calls, result.Conns = c.Addr, "go-redis", c.Conns
	if err := result.Print(os.Stdout, c.JSON); err != nil {
		return err
	}
	if failed := result.Failed(); failed > 0 {
		return fmt.Errorf("%d calls failed", failed)
	}
	return nil
}

// unlock deletes the key only if it still has this owner's value.
var unlock = redis.NewScript(`if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`)

// owner is a bench.Owner that polls Redis until it acquires the key.
type owner struct {
	*command
	db  *redis.Client
	uid string
}

func (o *owner) Lock(ctx context.Context, key string) error {
	for {
		ok, err := o.db.SetNX(ctx, key, o.uid, o.Exp).Result()
		if err != nil || ok {
			return err
		}
		if !timing.Sleep(ctx, o.Poll) {
			return context.Cause(ctx)
		}
	}
}

func (o *owner) Unlock(ctx context.Context, key string) error {
	n, err := unlock.Run(ctx, o.db, []string{key}, o.uid).Int()
	if err == nil && n == 0 {
		return bench.ErrNotHeld
	}
	return err
}
