package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"holdfast/internal/bench"
	"holdfast/internal/platform/timing"
	"holdfast/internal/test/netns"
)

// maxFleet limits the clients of a fleet and the idle holders, which all run in one process.
const maxFleet = 1000

type measureCommand struct {
	Site     site          `embed:""`
	Rounds   int           `default:"5" help:"Number of rounds, each with new clusters."`
	Duration time.Duration `default:"2s" help:"Length of each measurement."`
	Warmup   time.Duration `default:"200ms" help:"How long the load runs before each measurement."`
	Clients  int           `default:"256" help:"Number of concurrent callers that share one client."`
	Fleet    int           `default:"64" help:"Number of clients in the fleet, each with one connection and one caller."`
	Holders  int           `default:"1000" help:"Number of idle holders, each with one connection and one lock."`
	TTL      time.Duration `default:"10s" help:"TTL of the locks that are held by idle holders and during the power loss, in whole seconds."`
	Dir      string        `default:"/var/tmp" type:"existingdir" help:"Directory for the servers' data. It should be on a real disk."`
	Save     string        `placeholder:"FILE" help:"Write the results of every round to this file, as JSON."`
}

func (m *measureCommand) load(rate int) bench.Load {
	return bench.Load{Clients: m.Clients, Rate: rate, Duration: m.Duration, Warmup: m.Warmup}
}

func (m *measureCommand) Validate() error {
	if m.Rounds < 1 {
		return errors.New("--rounds: must be at least 1")
	}
	if m.Fleet < 1 || m.Fleet > maxFleet {
		return fmt.Errorf("--fleet: must be from 1 to %d", maxFleet)
	}
	if m.Holders < 1 || m.Holders > maxFleet {
		return fmt.Errorf("--holders: must be from 1 to %d", maxFleet)
	}
	if m.TTL < 2*time.Second || m.TTL%time.Second != 0 {
		return errors.New("--ttl: etcd needs whole seconds, and at least 2s")
	}
	return m.load(0).Validate()
}

func (m *measureCommand) Run(ctx context.Context) (err error) {
	if err := netns.Available(); err != nil {
		return err
	}
	if _, err := exec.LookPath("haproxy"); err != nil {
		return err
	}
	m.Site.dir, err = os.MkdirTemp(m.Dir, "holdfast-bench-")
	if err != nil {
		return err
	}
	if err := m.Site.createCredentials(); err != nil {
		return err
	}
	all := results{viaLeader: {}, viaFollower: {}, viaRedisPort: {}, viaEtcd: {}, withoutTLS: {}, viaAllNodes: {}, viaRedisLeader: {}, viaRedisFollower: {}}
	for round := range m.Rounds {
		fmt.Fprintf(os.Stderr, "round %d of %d\n", round+1, m.Rounds)
		if err := m.round(ctx, round, all); err != nil {
			return fmt.Errorf("%w; the logs are in %s", err, m.Site.dir)
		}
		if m.Save != "" {
			if err := all.save(m.Save); err != nil {
				return err
			}
		}
	}
	fmt.Print(strings.Join(all.tables(), "\n"))
	return os.RemoveAll(m.Site.dir)
}

// route is one way in which clients reach a cluster.
type route struct {
	name string
	*cluster
}

// target returns the route's connection settings for the current leader. The servers are in order of
// preference.
func (r route) target(ctx context.Context) (target, error) {
	nodes, err := r.leaderFirst(ctx)
	if err != nil {
		return target{}, err
	}
	t := target{Library: "holdfast", CA: r.site.ca(), Token: r.site.token}
	switch r.name {
	case viaLeader, viaAllNodes:
		t.Servers = addresses(secureURL, nodes...)
	case viaFollower:
		t.Servers = addresses(secureURL, nodes[1], nodes[2], nodes[0])
	case withoutTLS:
		t.Servers, t.CA, t.Token = addresses(plainURL, nodes...), "", ""
	case viaRedisPort:
		t.Library, t.Servers = "redsync", addresses(redisAddress, r.network.Host("lb"))
	case viaRedisLeader:
		t.Library, t.Servers = "rueidis", addresses(redisAddress, nodes[0])
	case viaRedisFollower:
		t.Library, t.Servers = "rueidis", addresses(redisAddress, nodes[1])
	case viaEtcd:
		t.Library, t.Servers = "etcd", addresses(etcdURL, nodes...)
	}
	return t, nil
}

// round takes every measurement once, and adds it to all.
func (m *measureCommand) round(ctx context.Context, number int, all results) error {
	if err := m.measureHolders(ctx, viaAllNodes, (*cluster).startRecommended, all); err != nil {
		return fmt.Errorf("idle holders on Holdfast: %w", err)
	}
	if err := m.measureHolders(ctx, viaEtcd, (*cluster).startEtcd, all); err != nil {
		return fmt.Errorf("idle holders on etcd: %w", err)
	}

	plain, err := m.Site.newCluster(ctx, "plain", (*cluster).startPlain)
	if err != nil {
		return err
	}
	defer plain.close()
	etcd, err := m.Site.newCluster(ctx, "etcd", (*cluster).startEtcd)
	if err != nil {
		return err
	}
	defer etcd.close()
	recommended, err := m.Site.newCluster(ctx, "holdfast", (*cluster).startRecommended)
	if err != nil {
		return err
	}
	defer recommended.close()
	for _, c := range []*cluster{plain, etcd} {
		if _, err := c.leaderFirst(ctx); err != nil {
			return err
		}
	}

	routes := []route{{viaRedisPort, recommended}, {viaFollower, recommended}, {viaEtcd, etcd}, {viaLeader, recommended}}
	shared := []route{{viaRedisLeader, recommended}, {viaRedisFollower, recommended}}
	fleets := []route{{viaRedisPort, recommended}, {viaEtcd, etcd}, {viaAllNodes, recommended}}
	for _, step := range []struct {
		routes []route
		rate   int
		fleet  bool
	}{
		{routes, lowRate, false},
		{fleets, lowRate, true},
		{slices.Concat(shared, routes), highRate, false},
		{fleets, unlimited, true},
		{slices.Concat(shared, routes, []route{{withoutTLS, plain}}), unlimited, false},
	} {
		order := slices.Clone(step.routes)
		if number%2 == 1 {
			slices.Reverse(order)
		}
		for _, r := range order {
			if err := m.measureLoad(ctx, r, step.rate, step.fleet, all[r.name]); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
	}
	return m.measurePowerLoss(ctx, routes, all, recommended, etcd)
}

// measureLoad runs either one client or a fleet at the given rate, and adds a sample to into.
func (m *measureCommand) measureLoad(ctx context.Context, r route, rate int, fleet bool, into *measurements) error {
	t, err := r.target(ctx)
	if err != nil {
		return err
	}
	j, series := job{Target: t, Load: new(m.load(rate)), Clients: 1}, &into.Loads
	if fleet {
		j.Load.Clients, j.Clients, series = m.Fleet, m.Fleet, &into.Fleet
	}
	w, err := r.startWorker(j)
	if err != nil {
		return err
	}
	var result bench.Result
	if err := w.finish(&result); err != nil {
		return err
	}
	if result.Failed() > 0 || result.Overloaded {
		fmt.Fprintf(os.Stderr, "%s, %d callers, rate %d: %d failed calls, %d unfinished pairs\n",
			r.name, j.Load.Clients, rate, result.Failed(), result.Unfinished)
	}
	series.add(result)
	return nil
}

// measurePowerLoss cuts the power of each cluster's leader. The load is light, so all routes are
// measured at the same time.
func (m *measureCommand) measurePowerLoss(ctx context.Context, routes []route, all results, clusters ...*cluster) error {
	workers := map[string]*worker{}
	for _, r := range routes {
		t, err := r.target(ctx)
		if err != nil {
			return err
		}
		workers[r.name], err = r.startWorker(job{Target: t, TTL: m.TTL})
		if err != nil {
			return err
		}
	}
	for name, w := range workers {
		if err := w.awaitReady(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, c := range clusters {
		nodes, err := c.leaderFirst(ctx)
		if err != nil {
			return err
		}
		if err := nodes[0].PowerOff(); err != nil {
			return err
		}
	}
	// After this time, an owner still has its lock only if the new leader has renewed it.
	if !timing.Sleep(ctx, m.TTL+time.Second) {
		return context.Cause(ctx)
	}
	for name, w := range workers {
		var outcomes []outcome
		if err := w.finish(&outcomes); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all[name].PowerLoss = append(all[name].PowerLoss, outcomes...)
	}
	return nil
}
