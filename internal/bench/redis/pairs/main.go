// Command pairs runs the load of `holdfast bench` against the usual Redis lock: SET NX PX to
// acquire, and a compare-and-delete script to release. The client library is either go-redis or
// rueidis. The command is in a separate module so that Holdfast itself does not depend on go-redis.
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/alecthomas/kong"

	"holdfast/internal/bench"
	"holdfast/internal/platform/timing"
)

type command struct {
	bench.Load
	Library string        `default:"go-redis" enum:"go-redis,rueidis" help:"Client library: go-redis or rueidis."`
	Addr    string        `default:"localhost:6379" placeholder:"HOST:PORT" help:"Address of the server to measure."`
	Conns   int           `placeholder:"N" help:"Number of connections that the clients share. By default, each client has its own."`
	Exp     time.Duration `default:"30s" placeholder:"DURATION" help:"TTL of a lock."`
	Poll    time.Duration `default:"1ms" placeholder:"DURATION" help:"Delay before a client retries a key that is locked."`
	JSON    bool          `name:"json" help:"Print the result as one line of JSON, with latencies in microseconds."`
}

func main() {
	var c command
	kong.Parse(&c, kong.Name("pairs"), kong.Description("Measures a Redis lock."))
	bench.Main("pairs", c.run)
}

func (c *command) run(ctx context.Context) error {
	c.Conns = cmp.Or(c.Conns, c.Clients)
	db, err := libraries[c.Library](ctx, c.Addr, c.Conns)
	if err != nil {
		return err
	}
	defer db.close()
	result, err := bench.Run(ctx, c.Load, func(client int, uid string) bench.Owner { return &owner{c, db, client, uid} })
	if err != nil {
		return err
	}
	result.Target, result.Calls, result.Conns = c.Addr, c.Library, c.Conns
	if err := result.Print(os.Stdout, c.JSON); err != nil {
		return err
	}
	if failed := result.Failed(); failed > 0 {
		return fmt.Errorf("%d calls failed", failed)
	}
	return nil
}

// unlockScript deletes the key only if it still has the owner's value.
const unlockScript = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`

// library sends the two commands of a Redis lock through a client library. It is safe for
// concurrent use. The client argument is a number that identifies the caller. An implementation may
// use it to select a connection.
type library interface {
	// tryLock sends SET NX with the given TTL, and reports whether it set the key.
	tryLock(ctx context.Context, client int, key, uid string, ttl time.Duration) (bool, error)

	// unlock runs unlockScript, and reports whether it deleted the key.
	unlock(ctx context.Context, client int, key, uid string) (bool, error)

	close()
}

// libraries maps each value of --library to a function that connects to Redis. The function's last
// argument is the maximum number of connections.
var libraries = map[string]func(ctx context.Context, addr string, conns int) (library, error){
	"go-redis": openGoRedis,
	"rueidis":  openRueidis,
}

// owner is a bench.Owner that polls Redis until it acquires the key.
type owner struct {
	*command
	db     library
	client int
	uid    string
}

func (o *owner) Lock(ctx context.Context, key string) error {
	for {
		ok, err := o.db.tryLock(ctx, o.client, key, o.uid, o.Exp)
		if err != nil || ok {
			return err
		}
		if !timing.Sleep(ctx, o.Poll) {
			return context.Cause(ctx)
		}
	}
}

func (o *owner) Unlock(ctx context.Context, key string) error {
	deleted, err := o.db.unlock(ctx, o.client, key, o.uid)
	if err == nil && !deleted {
		return bench.ErrNotHeld
	}
	return err
}
