package main

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"holdfast/internal/bench"
	"holdfast/internal/platform/timing"
)

const (
	// powerLossClients is the number of independent clients per route during a power loss. It is a
	// multiple of three, so that round robin spreads them evenly.
	powerLossClients = 6

	probeInterval = 100 * time.Millisecond
)

// runLoad spreads the load's callers over the given number of clients, and measures them. The
// clients are assigned to the target's servers in turn.
func runLoad(ctx context.Context, t target, load bench.Load, clients int) (bench.Result, error) {
	libs := make([]library, clients)
	for i := range libs {
		var err error
		libs[i], err = t.forClient(i).connect(ctx)
		if err != nil {
			return bench.Result{}, err
		}
	}
	// Concurrent pairs fill the connection pool, which keeps TLS handshakes out of the measurement.
	errs := make([]error, load.Clients)
	var callers sync.WaitGroup
	for i := range errs {
		callers.Go(func() { errs[i] = completePair(ctx, libs[i%clients]) })
	}
	callers.Wait()
	if err := errors.Join(errs...); err != nil {
		return bench.Result{}, err
	}
	return bench.Run(ctx, load, func(i int, uid string) bench.Owner { return libs[i%clients].owner(uid) })
}

// outcome describes how a power loss affected one client.
type outcome struct {
	Pause float64 `json:"pause_s"` // duration of the slowest pair, including retries
	Lost  bool    `json:"lost"`    // whether the client lost the lock that it was holding
}

// holdAndProbe runs independent clients while fault executes. Each client holds one lock, and
// regularly locks and unlocks other keys.
func holdAndProbe(ctx context.Context, t target, ttl time.Duration, fault func() error) ([]outcome, error) {
	var libs [powerLossClients]library
	var held [powerLossClients]context.Context
	for i := range libs {
		var err error
		libs[i], err = t.connect(ctx)
		if err != nil {
			return nil, err
		}
		err = retry(ctx, func(context.Context) (err error) {
			held[i], err = libs[i].hold(ctx, rand.Text(), ttl)
			return err
		})
		if err != nil {
			return nil, err
		}
		// The fault then hits each client at a different point between two renewals.
		timing.Sleep(ctx, ttl/3/powerLossClients)
	}

	probing, stop := context.WithCancel(ctx)
	outcomes, errs := make([]outcome, len(libs)), make([]error, len(libs))
	var probes sync.WaitGroup
	for i, lib := range libs {
		probes.Go(func() {
			for more := true; more && errs[i] == nil; more = timing.Sleep(probing, probeInterval) {
				began := time.Now()
				errs[i] = completePair(ctx, lib)
				outcomes[i].Pause = max(outcomes[i].Pause, float64(time.Since(began).Milliseconds())/1e3)
			}
			outcomes[i].Lost = held[i].Err() != nil
		})
	}
	err := fault()
	stop()
	probes.Wait()
	return outcomes, errors.Join(append(errs, err)...)
}

// completePair locks and unlocks a free key. After an error, it starts over with another key.
func completePair(ctx context.Context, lib library) error {
	return retry(ctx, func(ctx context.Context) error {
		name := rand.Text()
		owner := lib.owner(name)
		if err := owner.Lock(ctx, name); err != nil {
			return err
		}
		return owner.Unlock(ctx, name)
	})
}

// retry calls attempt until it succeeds. After two minutes, it returns the last error.
func retry(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		err := attempt(ctx)
		if err == nil || !timing.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}
