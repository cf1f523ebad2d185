package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/redistest"
)

// replicated is a Redis primary together with its replicas. The wall clocks of these processes
// differ by several seconds.
type replicated struct {
	d       *Deployment
	dir     string
	library string
	ports   []int
	primary int // index of the primary in ports
	// promote makes a replica the primary, and loses the last writes in doing so. Its second
	// argument is the replica's index in ports.
	promote func(ctx context.Context, next int) error

	moveName func(port int) // redirects the servers' Redis address to port; nil if unsupported
}

// clocksAhead are the offsets of the wall clocks of the primary and its replicas.
var clocksAhead = []time.Duration{0, 3 * time.Second, -2 * time.Second}

func newReplicated(s Site) (*replicated, error) {
	r := &replicated{d: &Deployment{Site: s}, dir: filepath.Join(s.Dir, "redis")}
	if err := os.Mkdir(r.dir, 0o755); err != nil {
		return nil, err
	}
	var err error
	r.library, err = redistest.ClockLibrary(r.dir)
	return r, err
}

// addRedis adds a redis-server process with the given wall clock offset and arguments, and returns
// its port.
func (r *replicated) addRedis(name string, clockOffset time.Duration, args ...string) (int, error) {
	port, err := freeport.Get()
	if err != nil {
		return 0, err
	}
	r.d.Processes = append(r.d.Processes, &Process{Name: name, Dir: r.d.Dir, NoFaults: true,
		Command: func() *exec.Cmd {
			c := exec.Command("redis-server", append(args, "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", r.dir)...)
			c.Env = append(os.Environ(), redistest.ClockEnv(r.library, clockOffset)...)
			return c
		},
		Ready: func(context.Context) error {
			_, err := redisCLI(port, "ping")
			return err
		},
	})
	return port, nil
}

// addReplicas adds the primary and its replicas.
func (r *replicated) addReplicas() error {
	for i, ahead := range clocksAhead {
		args := []string{"--save", "", "--repl-diskless-sync-delay", "0"}
		if i > 0 {
			args = append(args, "--replicaof", "127.0.0.1 "+strconv.Itoa(r.ports[0]))
		}
		port, err := r.addRedis(fmt.Sprint("redis-", i+1), ahead, args...)
		if err != nil {
			return err
		}
		r.ports = append(r.ports, port)
	}
	return nil
}

// addServers adds three Holdfast servers. It calls the given function once per server to get that
// server's Redis URL.
func (r *replicated) addServers(url func() (string, error)) (*Deployment, error) {
	for i := range 3 {
		at, err := url()
		if err != nil {
			return nil, err
		}
		p, err := r.d.serve(fmt.Sprint("server-", i+1), "--redis-url", at)
		if err != nil {
			return nil, err
		}
		p.Killable = true
	}
	r.d.replicated, r.d.redisPorts = r, r.ports
	return r.d, r.d.linkClients()
}

// redisReplicas creates a deployment of three servers and a replicated Redis, which they reach
// through an address that follows the primary.
func redisReplicas(s Site) (*Deployment, error) {
	r, err := newReplicated(s)
	if err == nil {
		err = r.addReplicas()
	}
	if err != nil {
		return nil, err
	}
	var links []*Link
	r.promote = func(ctx context.Context, next int) error {
		to := r.ports[next]
		if _, err := redisCLI(to, "REPLICAOF", "NO", "ONE"); err != nil {
			return err
		}
		pauseFor(ctx, lostWrites)
		return r.follow(to)
	}
	r.moveName = func(port int) {
		for _, l := range links {
			l.To(redisAddress(port))
		}
	}
	return r.addServers(func() (string, error) {
		l, err := r.d.link(fmt.Sprintf("server-%d to redis", len(links)+1), "127.0.0.1:0", redisAddress(r.ports[0]))
		if err != nil {
			return "", err
		}
		links = append(links, l)
		return "redis://" + l.Addr(), nil
	})
}

// follow makes the Redis process at the given port the primary: all other Redis processes replicate
// from it, and the servers are redirected to it.
func (r *replicated) follow(primary int) error {
	for _, port := range r.ports {
		if port != primary {
			if _, err := redisCLI(port, "REPLICAOF", "127.0.0.1", strconv.Itoa(primary)); err != nil {
				return err
			}
		}
	}
	r.moveName(primary)
	return nil
}

// redisSentinel is like redisReplicas, but the servers find the primary through three sentinels.
func redisSentinel(s Site) (*Deployment, error) {
	r, err := newReplicated(s)
	if err == nil {
		err = r.addReplicas()
	}
	if err != nil {
		return nil, err
	}
	var sentinels []int
	var hosts []string
	for i := range 3 {
		config := filepath.Join(r.dir, fmt.Sprintf("sentinel-%d.conf", i+1))
		text := fmt.Sprintf("sentinel monitor main 127.0.0.1 %d 2\nsentinel down-after-milliseconds main 10000\nsentinel failover-timeout main 5000\n", r.ports[0])
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		port, err := r.addRedis(fmt.Sprint("sentinel-", i+1), 0, config, "--sentinel")
		if err != nil {
			return nil, err
		}
		sentinels = append(sentinels, port)
		hosts = append(hosts, redisAddress(port))
	}
	r.promote = func(ctx context.Context, _ int) error { return r.sentinelFailover(ctx, sentinels[0]) }
	return r.addServers(func() (string, error) { return "redis+sentinel://" + strings.Join(hosts, ",") + "/main", nil })
}

// sentinelFailover asks a sentinel to promote a replica. The old primary keeps accepting writes
// during the failover, and those writes are lost.
func (r *replicated) sentinelFailover(ctx context.Context, sentinel int) error {
	old := r.ports[r.primary]
	err := await(ctx, func() error {
		_, err := redisCLI(sentinel, "SENTINEL", "FAILOVER", "main")
		return err
	})
	if err != nil {
		return err
	}
	var next int
	err = await(ctx, func() error {
		for _, port := range r.ports {
			if role, _ := redisCLI(port, "ROLE"); port != old && strings.HasPrefix(role, "master") {
				next = port
				return nil
			}
		}
		return errors.New("the sentinels promote no replica")
	})
	if err != nil {
		return err
	}
	pauseFor(ctx, lostWrites)
	// Demote the old primary directly, which is faster than waiting for the sentinel to do it.
	_, err = redisCLI(old, "REPLICAOF", "127.0.0.1", strconv.Itoa(next))
	return err
}

// redisCluster creates a deployment of three servers and a Redis Cluster with one replica per
// primary.
func redisCluster(s Site) (*Deployment, error) {
	r, err := newReplicated(s)
	if err != nil {
		return nil, err
	}
	for i := range 2 * clusterPrimaries {
		bus, err := freeport.Get()
		if err != nil {
			return nil, err
		}
		port, err := r.addRedis(fmt.Sprint("redis-", i+1), time.Duration(i/clusterPrimaries)*3*time.Second, "--save", "", "--repl-diskless-sync-delay", "0",
			"--cluster-enabled", "yes", "--cluster-config-file", fmt.Sprintf("nodes-%d.conf", i+1), "--cluster-port", strconv.Itoa(bus), "--cluster-node-timeout", "10000")
		if err != nil {
			return nil, err
		}
		r.ports = append(r.ports, port)
	}
	// The Redis Cluster must be complete before the Holdfast servers start, so create it in the
	// readiness check of the last Redis node. The context of that check times out too soon, so
	// createCluster does not use it.
	last := r.d.Processes[len(r.d.Processes)-1]
	listens, create := last.Ready, sync.OnceValue(r.createCluster)
	last.Ready = func(ctx context.Context) error {
		if err := listens(ctx); err != nil {
			return err
		}
		return create()
	}
	r.promote = func(ctx context.Context, _ int) error {
		if err := r.awaitReplicas(ctx); err != nil {
			return err
		}
		role, err := redisCLI(r.ports[r.primary], "ROLE")
		if err != nil {
			return err
		}
		lines := strings.Split(role, "\n") // "master", offset, then the replica's host, port and offset
		if len(lines) < 4 {
			return fmt.Errorf("no replica: %s", role)
		}
		next, err := strconv.Atoi(lines[3])
		if err != nil {
			return err
		}
		return clusterFailover(ctx, next)
	}
	return r.addServers(func() (string, error) { return "redis+cluster://" + redisAddress(r.ports[0]), nil })
}

const clusterPrimaries = 3

// clusterFailover promotes a Redis Cluster replica. It retries, because Redis abandons a failover
// after five seconds, which may be too short on a busy machine.
func clusterFailover(ctx context.Context, replica int) error {
	for {
		_, asked := redisCLI(replica, "CLUSTER", "FAILOVER", "TAKEOVER")
		attempt, cancel := context.WithTimeout(ctx, 6*time.Second)
		err := awaitRole(attempt, replica, "master")
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if asked != nil {
			return asked
		}
	}
}

// createCluster joins all nodes into a cluster, with the first half as primaries. It returns once
// every primary has its replica.
func (r *replicated) createCluster() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTime)
	defer cancel()
	args := []string{"--cluster", "create"}
	for _, port := range r.ports[:clusterPrimaries] {
		args = append(args, redisAddress(port))
	}
	args = append(args, "--cluster-yes")
	out, err := exec.CommandContext(ctx, "redis-cli", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("redis-cli %v: %w: %s", args, err, out)
	}
	for i, port := range r.ports[clusterPrimaries:] {
		if err := joinAsReplica(ctx, port, r.ports[i]); err != nil {
			return err
		}
	}
	return await(ctx, func() error {
		for i, port := range r.ports {
			info, err := redisCLI(port, "CLUSTER", "INFO")
			if err != nil || !strings.Contains(info, "cluster_state:ok") {
				return fmt.Errorf("the cluster is not ready: %w", errors.Join(err, errors.New(info)))
			}
			if i < clusterPrimaries {
				if err := hasReplicas(port, 1); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// joinAsReplica adds the node at port to the cluster as a replica of primary.
func joinAsReplica(ctx context.Context, port, primary int) error {
	id, err := redisCLI(primary, "CLUSTER", "MYID")
	if err != nil {
		return err
	}
	bus, err := redisCLI(primary, "CONFIG", "GET", "cluster-port")
	if err != nil {
		return err
	}
	_, bus, _ = strings.Cut(bus, "\n")
	if _, err := redisCLI(port, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(primary), bus); err != nil {
		return err
	}
	return await(ctx, func() error { // fails until the nodes have found each other
		_, err := redisCLI(port, "CLUSTER", "REPLICATE", id)
		return err
	})
}

const (
	lostWrites       = 100 * time.Millisecond // how long the old primary accepts writes after a promotion
	betweenFailovers = 2 * time.Second        // minimum gap between failovers; sentinels wait longer
)

// failover promotes a replica that has a different clock and lacks the last writes. The Holdfast
// servers must then replay those writes. This fault must not overlap with any other, because
// another fault could kill a server before it has replayed its writes.
func failover(r *round, target any, rng *rand.Rand) (func() error, error) {
	t := target.(*Deployment).replicated
	ctx, cancel := context.WithTimeout(r.ctx, startTime)
	defer cancel()
	pauseFor(ctx, betweenFailovers)
	if err := t.findPrimary(ctx); err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(ctx); err != nil {
		return nil, err
	}
	next := (t.primary + 1 + rng.IntN(2)) % 3
	began := now()
	if err := t.promote(ctx, next); err != nil {
		return nil, fmt.Errorf("failover: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lostWritePeriods = append(r.lostWritePeriods, [2]int64{began, now()})
	// The fault does not end until the servers have recovered.
	return func() error { return r.d.awaitService(r.ctx) }, nil
}

// awaitService waits until every server can use Redis. It does not modify any lock.
func (d *Deployment) awaitService(ctx context.Context) error {
	for _, url := range d.Servers {
		via, err := client.Options{Patience: startTime}.New(url)
		if err != nil {
			return err
		}
		_, err = via.Check(ctx, []string{"any"})
		via.Close()
		if err != nil {
			return fmt.Errorf("%s does not serve: %w", url, err)
		}
	}
	return nil
}

// findPrimary sets r.primary to the primary that stores the locks.
func (r *replicated) findPrimary(ctx context.Context) error {
	return await(ctx, func() error {
		for i, port := range r.ports {
			role, _ := redisCLI(port, "ROLE")
			keys, _ := redisCLI(port, "--scan", "--pattern", "{holdfast}:*")
			if strings.HasPrefix(role, "master") && keys != "" {
				r.primary = i
				return nil
			}
		}
		return errors.New("no Redis has the locks")
	})
}

// awaitReplicas waits until all replicas of the primary are online.
func (r *replicated) awaitReplicas(ctx context.Context) error {
	wanted := len(clocksAhead) - 1
	if len(r.ports) == 2*clusterPrimaries {
		wanted = 1
	}
	return await(ctx, func() error { return hasReplicas(r.ports[r.primary], wanted) })
}

// hasReplicas returns an error if the primary at port has fewer than minReplicas replicas online.
func hasReplicas(port, minReplicas int) error {
	info, err := redisCLI(port, "INFO", "replication")
	if err == nil && strings.Count(info, "state=online") < minReplicas {
		err = fmt.Errorf("replicas are missing: %s", info)
	}
	return err
}

func awaitRole(ctx context.Context, port int, role string) error {
	return await(ctx, func() error {
		is, err := redisCLI(port, "ROLE")
		if err == nil && !strings.HasPrefix(is, role) {
			err = fmt.Errorf("the role of Redis is %q, not %s", is, role)
		}
		return err
	})
}

// await calls the given function until it succeeds. If ctx is done first, await returns the last
// error.
func await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

func redisAddress(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func redisCLI(port int, args ...string) (string, error) {
	out, err := exec.Command("redis-cli", append([]string{"-e", "-p", strconv.Itoa(port)}, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("redis-cli %v: %w: %s", args, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
