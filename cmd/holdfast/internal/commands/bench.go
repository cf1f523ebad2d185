package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/bench"
)

// Bench implements "holdfast bench".
type Bench struct {
	connect.Flags
	bench.Load
	connect.OwnerFlags
	Conns  int                  `placeholder:"N" help:"Number of connections that the clients share, from 1 to --clients. (default: 1, or one per client with --http)"`
	HTTP   bool                 `name:"http" help:"Send each operation as a separate HTTP request instead of over a WebSocket."`
	Exp    time.Duration        `default:"30s" placeholder:"DURATION" help:"TTL of each lock, up to 24h. (default ${default})"`
	Wait   time.Duration        `default:"30s" placeholder:"DURATION" help:"Maximum time that a client waits for a lock, up to 24h. (default ${default})"`
	Shared bool                 `help:"Take shared locks instead of exclusive locks."`
	Limit  settings.HolderLimit `placeholder:"N" help:"With --shared, allow at most N holders per key, from 1 to 1000000. (default: no limit)"`
	JSON   bool                 `name:"json" help:"Print the result as one line of JSON, with latencies in microseconds."`
}

func (Bench) Help() string {
	return `Each client locks and unlocks a key in a loop. The keys start with bench/ and a random
string, so they do not conflict with real locks, but the load slows down the server's
other clients. The exit status is 1 if any request fails.

In the results, a pair is one lock and its unlock. Failed requests are counted by error
code; "not_held" means that a lock expired before it was released.

With --rate, pairs arrive at random times, independently of the responses. The time that a
pair waits for a free client counts as lock latency. If the clients cannot keep up with the
rate, the result includes the word "overloaded".

Examples:

    holdfast bench --clients 64 --duration 5s
    holdfast bench --rate 200
    holdfast bench --clients 64 --keys shared`
}

func (c *Bench) Validate() error {
	if c.Conns < 0 || c.Conns > c.Clients {
		return fmt.Errorf("--conns: must be from 1 to the number of clients")
	}
	return c.Load.Validate()
}

func (c *Bench) Run() error {
	if err := c.ResolveUIDPrefix(); err != nil {
		return err
	}
	if c.Conns == 0 {
		c.Conns = 1
		if c.HTTP {
			c.Conns = c.Clients
		}
	}
	asks, err := (&connect.LockFlags{Shared: c.Shared, Limit: c.Limit}).Asks([]string{"bench"})
	if err != nil {
		return err
	}
	var result bench.Result
	err = c.Call(func(ctx context.Context, locks *client.Client) error {
		// Validate the request and the connection up front, so that an error is reported once
		// instead of once per client.
		probe := holdfast.LockRequest{UID: "bench", Keys: asks, Exp: c.Exp, Wait: c.Wait}
		if _, err := probe.Normal(); err != nil {
			return err
		}
		if _, err := locks.Check(ctx, []string{"bench"}); err != nil {
			return err
		}
		result, err = c.measure(ctx, asks[0])
		return err
	})
	if err != nil {
		return err
	}
	if err := result.Print(os.Stdout, c.JSON); err != nil {
		return err
	}
	if failed := result.Failed(); failed > 0 {
		return fmt.Errorf("%d requests failed", failed)
	}
	return nil
}

func (c *Bench) measure(ctx context.Context, ask holdfast.Ask) (bench.Result, error) {
	conns := make([]*client.Client, c.Conns)
	for i := range conns {
		locks, err := c.ClientWith(client.Options{Plain: c.HTTP}) // each client has its own connections
		if err != nil {
			return bench.Result{}, err
		}
		defer locks.Close()
		conns[i] = locks
	}
	result, err := bench.Run(ctx, c.Load, func(i int, uid string) bench.Owner {
		return &benchOwner{
			locks: conns[i%len(conns)],
			req:   holdfast.LockRequest{UID: string(c.UIDPrefix) + uid, Keys: []holdfast.Ask{ask}, Exp: c.Exp, Wait: c.Wait},
		}
	})
	result.Target = strings.Join(c.Servers(), ",")
	result.Calls, result.Conns = "stream", c.Conns
	if c.HTTP {
		result.Calls = "http"
	}
	return result, err
}

// benchOwner implements bench.Owner on top of a Holdfast client.
type benchOwner struct {
	locks  *client.Client
	req    holdfast.LockRequest
	tokens []holdfast.Token
}

func (o *benchOwner) Lock(ctx context.Context, key string) error {
	o.req.Keys[0].Key = key
	grant, err := o.locks.Lock(ctx, o.req)
	o.tokens = grant.Tokens
	return err
}

func (o *benchOwner) Unlock(ctx context.Context, _ string) error {
	err := o.locks.Release(ctx, o.req.UID, o.tokens...)
	if errors.Is(err, client.ErrEnded) {
		return bench.ErrNotHeld
	}
	return err
}
