package main

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"holdfast/internal/platform/timing"
)

// footprint is what idle holders cost a cluster in one round. It is the sum over all nodes.
type footprint struct {
	Holders     int     `json:"holders"`
	CPU         float64 `json:"cpu_percent"` // of one CPU
	Memory      int     `json:"resident_bytes"`
	EmptyMemory int     `json:"resident_bytes_without_clients"`
	Lost        int     `json:"lost"` // number of holders that lost their lock
}

// measureHolders adds the footprint of the named route to all. It starts a separate cluster with
// install, because the holders would reuse memory that an earlier load has left behind.
func (m *measureCommand) measureHolders(ctx context.Context, name string, install func(*cluster, context.Context) error, all results) error {
	c, err := m.Site.newCluster(ctx, "holders", install)
	if err != nil {
		return err
	}
	defer c.close()
	t, err := route{name, c}.target(ctx)
	if err != nil {
		return err
	}
	empty, err := c.usage()
	if err != nil {
		return err
	}
	w, err := c.startWorker(job{Target: t, Holders: m.Holders, TTL: m.TTL})
	if err != nil {
		return err
	}
	if err := w.awaitReady(); err != nil {
		return err
	}
	start, err := c.usage()
	if err != nil {
		return err
	}
	if !timing.Sleep(ctx, m.TTL) {
		return context.Cause(ctx)
	}
	end, err := c.usage()
	if err != nil {
		return err
	}
	f := footprint{
		Holders: m.Holders, Memory: end.memory, EmptyMemory: empty.memory,
		CPU: 100 * (end.cpu - start.cpu) / end.at.Sub(start.at).Seconds(),
	}
	if err := w.finish(&f.Lost); err != nil {
		return err
	}
	all[name].Holders = append(all[name].Holders, f)
	return nil
}

// usage is the total resource use of a cluster's nodes at one time.
type usage struct {
	at     time.Time
	cpu    float64 // seconds since the nodes started
	memory int     // resident bytes
}

func (c *cluster) usage() (usage, error) {
	total := usage{at: time.Now()}
	for _, h := range c.nodes {
		process, err := procfs.NewProc(c.pids[h])
		if err != nil {
			return usage{}, err
		}
		stat, err := process.Stat()
		if err != nil {
			return usage{}, err
		}
		total.cpu += stat.CPUTime()
		total.memory += stat.ResidentMemory()
	}
	return total, nil
}

// holdIdle runs the given number of clients while observe executes. Each client only holds and
// renews one lock. It returns the number of locks that were lost.
func holdIdle(ctx context.Context, t target, clients int, ttl time.Duration, observe func() error) (lost int, err error) {
	t.OnlyHolds = true
	held, errs := make([]context.Context, clients), make([]error, clients)
	var starting sync.WaitGroup
	for i := range clients {
		starting.Go(func() {
			// Spread the renewals evenly, like those of independent programs.
			timing.Sleep(ctx, ttl/3*time.Duration(i)/time.Duration(clients))
			lib, err := t.forClient(i).connect(ctx)
			if err != nil {
				errs[i] = err
				return
			}
			errs[i] = retry(ctx, func(context.Context) (err error) {
				held[i], err = lib.hold(ctx, rand.Text(), ttl)
				return err
			})
		})
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	if err := observe(); err != nil {
		return 0, err
	}
	for _, lock := range held {
		if lock.Err() != nil {
			lost++
		}
	}
	return lost, nil
}
