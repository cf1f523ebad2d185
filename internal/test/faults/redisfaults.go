package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/lincheck"
)

// These faults are of Redis, and none loses a write. Each also checks what the history cannot show.

// overRedis returns the deployment if its state is in Redis. No other fault is active at that time.
func (r *round) overRedis() []any {
	if len(r.d.redisPorts) == 0 {
		return nil
	}
	return []any{r.d}
}

// movableNames returns the deployment if its servers reach Redis by a name that can be moved.
func (r *round) movableNames() []any {
	if r.d.replicated == nil || r.d.replicated.moveName == nil {
		return nil
	}
	return []any{r.d}
}

// withinTime limits how long servers may take to notice a change.
const convergeTime = 20 * time.Second

// moveName promotes a replica and moves the name of Redis there, as an operator does who cannot reach the old primary. That
// goes on, and serves all clients again. All servers must leave it.
func moveName(r *round, target any, rng *rand.Rand) (func() error, error) {
	d := target.(*Deployment)
	t := d.replicated
	ctx, cancel := context.WithTimeout(r.ctx, startTime)
	defer cancel()
	if err := t.findPrimary(ctx); err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(ctx); err != nil {
		return nil, err
	}
	old, next := t.ports[t.primary], t.ports[(t.primary+1+rng.IntN(2))%3]
	// Until all servers have left the old primary, it serves replicas and redis-cli only: writes would be lost, and what is
	// read would be old.
	if _, err := redisCLI(old, strings.Fields("ACL SETUSER default -@all +acl +client +info +role +replicaof +ping +psync +replconf")...); err != nil {
		return nil, err
	}
	if err := await(ctx, func() error { return checkCaughtUp(next, old) }); err != nil {
		return nil, err
	}
	if _, err := redisCLI(next, "REPLICAOF", "NO", "ONE"); err != nil {
		return nil, err
	}
	for _, port := range t.ports {
		if port != old && port != next {
			if _, err := redisCLI(port, "REPLICAOF", "127.0.0.1", strconv.Itoa(next)); err != nil {
				return nil, err
			}
		}
	}
	t.moveName(next)
	restarted := d.servers()[rng.IntN(len(d.Servers))]
	restarted.Kill()
	if err := restarted.Start(ctx); err != nil {
		return nil, err
	}
	leaving, cancel := context.WithTimeout(r.ctx, convergeTime)
	defer cancel()
	left := await(leaving, func() error { return checkNoClients(old) })
	_, err := redisCLI(old, "ACL", "SETUSER", "default", "+@all")
	return func() error {
		_, err := redisCLI(old, "REPLICAOF", "127.0.0.1", strconv.Itoa(next))
		return err
	}, errors.Join(left, err)
}

// hasAllOf returns an error if a replica has not received all writes of its primary.
func checkCaughtUp(replica, primary int) error {
	from, err := redisCLI(primary, "INFO", "replication")
	if err != nil {
		return err
	}
	to, err := redisCLI(replica, "INFO", "replication")
	if err == nil && infoNumber(to, "slave_repl_offset") < infoNumber(from, "master_repl_offset") {
		err = fmt.Errorf("the replica is behind: %s", to)
	}
	return err
}

func infoNumber(info, name string) int {
	_, value, _ := strings.Cut(info, name+":")
	value, _, _ = strings.Cut(value, "\r")
	n, _ := strconv.Atoi(value)
	return n
}

// isLeft returns an error if a Redis has clients, other than redis-cli and replicas.
func checkNoClients(port int) error {
	clients, err := redisCLI(port, "CLIENT", "LIST")
	if err != nil {
		return err
	}
	for line := range strings.Lines(clients) {
		if !strings.Contains(line, "cmd=client") && !strings.Contains(line, "flags=S") {
			return fmt.Errorf("a server stays with a Redis to which its URL does not lead any more: %s", line)
		}
	}
	return nil
}

// fullMemory leaves Redis no memory. The servers must refuse new holds, renew others, and stay ready.
func fullMemory(r *round, target any, _ *rand.Rand) (func() error, error) {
	d := target.(*Deployment)
	via := d.Client()
	owner := holdfast.LockRequest{UID: "owner", Keys: holdfast.Keys(r.Name + "/full"), Exp: time.Hour}
	held, err := via.Lock(r.ctx, owner)
	if err == nil {
		err = d.setMaxMemory("1")
	}
	if err != nil {
		via.Close()
		return nil, err
	}
	return func() error {
		defer via.Close()
		var errs []error
		for _, url := range d.Servers {
			errs = append(errs, checkRejectsNewHolds(r.ctx, url, r.Name))
		}
		_, err := via.Lock(r.ctx, owner)
		errs = append(errs, err)
		_, err = via.Extend(r.ctx, holdfast.ExtendRequest{UID: owner.UID, Tokens: held.Tokens, Exp: time.Hour})
		errs = append(errs, err)
		_, err = via.Unlock(r.ctx, holdfast.UnlockRequest{UID: owner.UID, Tokens: held.Tokens})
		return errors.Join(append(errs, err, d.setMaxMemory("0"))...)
	}, nil
}

func (d *Deployment) setMaxMemory(bytes string) error {
	var errs []error
	for _, port := range d.redisPorts {
		_, err := redisCLI(port, "CONFIG", "SET", "maxmemory", bytes)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func checkRejectsNewHolds(ctx context.Context, url, name string) error {
	ctx, cancel := context.WithTimeout(ctx, convergeTime)
	defer cancel()
	if err := await(ctx, func() error { return ready(ctx, url) }); err != nil {
		return fmt.Errorf("while Redis is full: %w", err)
	}
	via, err := client.Options{Patience: -1}.New(url)
	if err != nil {
		return err
	}
	defer via.Close()
	for _, keys := range [][]holdfast.Ask{
		holdfast.Keys(name + "/new"), holdfast.Keys(name+"/new", name+"/too"), {{Key: name + "/new", Mode: holdfast.Shared}},
	} {
		if _, err := via.Lock(ctx, holdfast.LockRequest{UID: "new", Keys: keys, Exp: time.Second}); err == nil {
			return fmt.Errorf("%s grants %v though Redis is full", url, keys)
		}
	}
	return nil
}

// flushScripts makes Redis forget its scripts. The servers replay their changes as after a failover,
// although Redis has all of them.
func flushScripts(r *round, target any, _ *rand.Rand) (func() error, error) {
	d := target.(*Deployment)
	pauseFor(r.ctx, betweenFailovers)
	for _, port := range d.redisPorts {
		if _, err := redisCLI(port, "SCRIPT", "FLUSH"); err != nil {
			return nil, err
		}
	}
	return func() error { return d.awaitService(r.ctx) }, nil
}

// longOutage takes Redis away for seconds. Some servers or all start in the meantime, and do not know for how long it was away.
// Then the lease clock must not stay behind the clock of Redis, or all holds end late by the outage.
func longOutage(r *round, target any, rng *rand.Rand) (func() error, error) {
	d := target.(*Deployment)
	via := d.Client()
	held, err := via.Lock(r.ctx, holdfast.LockRequest{UID: "owner", Keys: holdfast.Keys(r.Name + "/long"), Exp: time.Hour})
	if err != nil {
		via.Close()
		return nil, err
	}
	back := d.stopRedis()
	restarted := d.servers()
	if rng.IntN(2) == 0 {
		restarted = restarted[rng.IntN(len(restarted)):][:1]
	}
	var errs []error
	for _, p := range restarted {
		p.Kill()
		errs = append(errs, p.launch())
	}
	pauseFor(r.ctx, time.Duration(4000+rng.IntN(3000))*time.Millisecond)
	return func() error {
		defer via.Close()
		errs = append(errs, back(r.ctx))
		for _, p := range restarted {
			errs = append(errs, p.AwaitReady(r.ctx))
		}
		ctx, cancel := context.WithTimeout(r.ctx, convergeTime)
		defer cancel()
		errs = append(errs, await(ctx, d.checkLeaseClock))
		_, err := via.Unlock(r.ctx, holdfast.UnlockRequest{UID: "owner", Tokens: held.Tokens})
		return errors.Join(append(errs, err)...)
	}, nil
}

// excuseOutage corrects what a lock promises whose client gave up while Redis was away for longer than its server waits. Redis
// may carry it out afterwards, and only its time to live ends it then. Nor can the server remove it from the queue before Redis
// is back, so the call counts as one without an end.
func (r *round) excuseOutage(op *lincheck.Op) {
	if op.Outcome == lincheck.Open && slices.ContainsFunc(r.withoutRedis, func(fault [2]int64) bool {
		return fault[1]-fault[0] > int64(redisTimeout) && fault[0] <= op.Return+int64(redisTimeout) && op.Call <= fault[1]
	}) {
		op.GaveUp, op.Return = false, 0
	}
}

// excuseTakenBack ignores what a call has shown of other clients while Redis made changes that a failover has taken back. Servers
// repeat only what they have answered: another client may have seen a lock whose owner got no answer.
func (r *round) excuseLostWrites(op *lincheck.Op) {
	switch {
	case !during(op, r.lostWritePeriods, 0):
	case op.Outcome == lincheck.Locked || op.Outcome == lincheck.Deadlock:
		op.Outcome, op.Wait, op.Blockers, op.Cycle = lincheck.Locked, max(1, op.Wait), nil, nil // without blockers, a refusal is valid only after a wait
	case op.Redis && op.Kind == lincheck.Extend && op.Outcome != lincheck.Done:
		op.Server = "" // as in excuse: a shorter TTL may be lost if it was not acknowledged
	case op.Outcome == lincheck.Done && (op.Kind == lincheck.Get || op.Kind == lincheck.CheckKeys):
		op.Outcome = lincheck.NoEffect
	}
}

// excuseAskedAgain corrects what a lock promises whose client gave up while Redis did not answer, after it had given up an unlock
// of the same key in the same outage. The server repeats the unlock, but spares a hold that its owner has asked for again.
func (r *round) excuseRelock(history []lincheck.Op, op *lincheck.Op) {
	if op.Kind != lincheck.Lock || op.Outcome != lincheck.Open || !during(op, r.withoutRedis, redisTimeout) {
		return
	}
	if slices.ContainsFunc(history, func(unlock lincheck.Op) bool {
		return unlock.Kind == lincheck.Unlock && unlock.Outcome == lincheck.Open && unlock.UID == op.UID && unlock.Call < op.Call &&
			during(&unlock, r.withoutRedis, redisTimeout) && slices.ContainsFunc(unlock.Tokens, func(token holdfast.Token) bool {
			return slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return ask.Key == token.Key })
		})
	}) {
		op.GaveUp = false
	}
}

// stopRedis kills a Redis that has all writes on its disk, and pauses others, for a shorter time than after which they elect
// a new primary. back starts them again.
func (d *Deployment) stopRedis() (back func(context.Context) error) {
	if d.replicated == nil {
		d.Processes[0].Kill()
		return d.Processes[0].Start
	}
	all := slices.DeleteFunc(slices.Clone(d.Processes), func(p *Process) bool { return !strings.HasPrefix(p.Name, "redis") })
	for _, p := range all {
		p.Pause()
	}
	return func(context.Context) error {
		for _, p := range all {
			p.Resume()
		}
		return nil
	}
}

// servers returns the processes of the servers.
func (d *Deployment) servers() []*Process { return d.Processes[len(d.Processes)-len(d.Servers):] }

// leaseClockIsThatOfRedis returns an error if the lease clock is behind by half a second or more.
func (d *Deployment) checkLeaseClock() error {
	for _, port := range d.redisPorts {
		state, _ := redisCLI(port, "GET", "{holdfast}:lease") // the other nodes of a cluster refuse it
		if words := strings.Fields(state); len(words) == 4 {
			if behind, err := strconv.Atoi(words[1]); err != nil || behind >= 500_000 {
				return fmt.Errorf("the lease clock stays behind that of Redis, so that all holds end late: %s", state)
			}
			return nil
		}
	}
	return errors.New("no Redis has a lease clock")
}
