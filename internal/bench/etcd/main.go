// Command etcd runs the load of `holdfast bench` against the mutex of etcd's Go client, which is
// implemented as a key with a lease.
package main

import (
	"context"
	"errors"
	"os"

	"github.com/alecthomas/kong"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"holdfast/internal/bench"
)

type command struct {
	bench.Load
	Addr  []string `required:"" placeholder:"HOST:PORT,..." help:"Members of etcd to measure."`
	Conns int      `default:"1" placeholder:"N" help:"Connections that the clients share; without it 1."`
	JSON  bool     `name:"json" help:"Print the result as one line of JSON, latencies in microseconds."`
}

func main() {
	var c command
	kong.Parse(&c, kong.Name("etcd"), kong.Description("Measures locks with etcd."))
	bench.Main("etcd", c.run)
}

func (c *command) run(ctx context.Context) error {
	conns := make([]*clientv3.Client, max(1, min(c.Conns, c.Clients)))
	for i := range conns {
		conn, err := clientv3.New(clientv3.Config{Endpoints: c.Addr, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer conn.Close()
		conns[i] = conn
	}
	owners := make([]*owner, c.Clients)
	for i := range owners {
		session, err := concurrency.NewSession(conns[i%len(conns)])
		if err != nil {
			return err
		}
		owners[i] = &owner{session: session}
	}
	result, err := bench.Run(ctx, c.Load, func(i int, _ string) bench.Owner { return owners[i] })
	if err != nil {
		return err
	}
	result.Target, result.Calls, result.Conns = c.Addr[0], "etcd", len(conns)
	return result.Print(os.Stdout, c.JSON)
}

// owner is a bench.Owner whose etcd keys are tied to the lease of its session.
type owner struct {
	session *concurrency.Session
	mutex   *concurrency.Mutex
}

func (o *owner) Lock(ctx context.Context, key string) error {
	o.mutex = concurrency.NewMutex(o.session, "/locks/"+key)
	err := o.mutex.Lock(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx) // instead of gRPC's own cancellation error
	}
	return err
}

func (o *owner) Unlock(ctx context.Context, _ string) error {
	err := o.mutex.Unlock(ctx)
	if errors.Is(err, concurrency.ErrLockReleased) {
		return bench.ErrNotHeld
	}
	return err
}
