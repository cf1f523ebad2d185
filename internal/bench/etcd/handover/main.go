// Command handover is like internal/bench/redis/handover, but uses the mutex of etcd's Go client:
//
//	handover WAITERS TURNS HOLD SPREAD HOST:PORT
package main

import (
	"context"
	"crypto/rand"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"holdfast/internal/bench"
)

func main() { bench.Main("handover", run) }

func run(ctx context.Context) error {
	turns, args, err := bench.ParseTurns(os.Args[1:])
	if err != nil {
		return err
	}
	db, err := clientv3.New(clientv3.Config{Endpoints: args, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer db.Close()
	owners := make([]owner, turns.Waiters+1)
	key := "/handover/" + rand.Text()
	for i := range owners {
		session, err := concurrency.NewSession(db)
		if err != nil {
			return err
		}
		owners[i].mutex = concurrency.NewMutex(session, key)
	}
	return turns.Run(ctx, key, os.Stdout, func(i int) bench.Owner { return owners[i] })
}

// owner is a bench.Owner with its own etcd session and mutex.
type owner struct{ mutex *concurrency.Mutex }

func (o owner) Lock(ctx context.Context, _ string) error   { return o.mutex.Lock(ctx) }
func (o owner) Unlock(ctx context.Context, _ string) error { return o.mutex.Unlock(ctx) }
