package faults

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/lincheck"
)

// way is how an owner that gives up reaches a server.
type accessPath struct {
	Protocol string // curl, plain, stream or redis
	Address  string // the URL, or that of the port for Redis clients
	Server   string // its URL, if nothing between the owner and the server can delay a request
}

// ways returns a way for each owner that gives up in a client process. A link or a proxy can delay requests, so that they
// arrive in another order, and can take an answer for a client that has gone. Only the Go client copes with that: it
// withdraws what it gives up. Others connect to a server directly.
func (d *Deployment) ways(client int) []accessPath {
	var ways []accessPath
	for i, url := range d.URLs(client) {
		ways = append(ways, accessPath{Protocol: []string{"plain", "stream"}[(i+client)%2], Address: url})
	}
	for i := range 2 {
		n := (client + i) % len(d.Servers)
		server := d.Servers[n]
		ways = append(ways, accessPath{"curl", server, server}, accessPath{"stream", server, server}, accessPath{"redis", d.Redis[n], server})
	}
	return ways
}

// service returns a client that sends each request once.
func (w accessPath) service(seed uint64) (holdfast.Service, error) {
	switch w.Protocol {
	case "redis":
		return newRedisClient(w.Address, seed), nil
	case "curl":
		return newPlainClient(w.Address), nil
	}
	return client.Options{Patience: -1, Plain: w.Protocol == "plain"}.New(w.Address)
}

// giveUp runs the owners that give up.
func (w *work) giveUp(ctx context.Context, record *lincheck.Recorder) {
	var services []*lincheck.Service
	if len(w.Ways) == 0 {
		return
	}
	for n, way := range w.Ways {
		to, err := way.service(w.Seed + uint64(n))
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		services = append(services, &lincheck.Service{
			To: to, Record: record, Client: w.Name + "." + way.Protocol, Server: way.Server, Apart: apart[way.Protocol], Redis: way.Protocol == "redis",
		})
	}
	var programs sync.WaitGroup
	for n := range 2 {
		p, err := newProgram(w, record, n)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		programs.Go(func() { p.run(ctx) })
	}
	w.GiveUp(ctx, services)
	programs.Wait()
}

// apart has the time between two requests after which a server must apply them in this order. The
// server keeps the order however short the time is, even across a pause, and these clients close
// their connection before they send the next request. So the values are the smallest that are not
// zero, which identifies the Go client.
var apart = map[string]time.Duration{"redis": time.Millisecond, "curl": time.Millisecond}

// settleTime is how long a server needs to carry out a request whose client has gone, also without a leader.
const settleTime = 10 * time.Second

// gracePeriod is how long a new leader reserves the positions of requests in the queue, with some time for its election.
const gracePeriod = 10 * time.Second

// withdrawTime is how long the Go client may need to withdraw a request that it has given up. If it ends before, it leaves
// that to the server.
const withdrawTime = 4 * time.Second

// redisTimeout is how long a server waits for an answer of Redis, or until it connects again.
const redisTimeout = 2 * time.Second

// excuse corrects what a call without an answer promises, if its server has ended or was paused, or was without Redis.
func (r *round) excuse(op *lincheck.Op) {
	if op.Redis && op.Kind == lincheck.Extend && len(r.leaderChanges) > 0 && r.leaderChanges[len(r.leaderChanges)-1] >= op.Call {
		op.Server = "" // a shorter time to live is forgotten if a node was away when the first one was to be logged
	}
	if op.Outcome == lincheck.Done {
		op.ExtraMillis = r.extraMillis(op.Return, time.Duration(op.Exp)*time.Millisecond)
	} else if op.Return > 0 {
		op.ExtraMillis = r.extraMillis(op.Return, gracePeriod)
	}
	if op.Outcome != lincheck.Open {
		return
	}
	d := r.d
	until := op.Return + int64(settleTime)
	ended := slices.ContainsFunc(d.Processes, func(p *Process) bool {
		return (op.Server == "" || d.process(op.Server) == p) && p.EndedBetween(op.Call, until)
	})
	if ended {
		// The request may be lost with its server. It is unknown whether the client has received the answer to a lock.
		op.Unanswered, op.GaveUp = false, false
	}
	if op.Server == "" && op.Return+int64(withdrawTime) > r.clientsEnd {
		op.GaveUp = false
	}
	if during(op, r.betweenNodes, 0) {
		op.GaveUp = false // the answer of the leader may be lost between the nodes
	}
	if during(op, r.withoutRedis, redisTimeout) {
		op.Unanswered = false // the server does not repeat a release that Redis has not answered
	}
	if r.leaderEndedAfter(op) {
		op.GaveUp = false // only the leader that has made a grant knows whether it is safe to revoke
	}
	changes := 0
	for _, at := range r.leaderChanges {
		if op.Call <= at && at <= until {
			changes++
		}
	}
	if changes >= 2 || changes == 1 && (op.Redis || op.Apart == 0 && !hasOwnUID(op)) {
		// The second leader does not know that the first one had reserved the position. A grant to a Redis client is revoked
		// by the leader that has made it. And only that leader can tell the Go client what a request has left. The Go owners
		// have chosen their uid, so another call may rely on the hold.
		op.GaveUp = false
	}
}

// revocationTime is how long a follower may need to notice that its client has given up, and to
// have the leader revoke the grant.
const revocationTime = 2 * time.Second

// leaderEndedAfter reports whether the process that led when a client gave up op has ended before a
// revocation could reach it.
func (r *round) leaderEndedAfter(op *lincheck.Op) bool {
	var leader *Process
	for i, at := range r.leaderChanges {
		if at <= op.Return {
			leader = r.leaders[i]
		}
	}
	return leader != nil && leader.EndedBetween(op.Return, op.Return+int64(revocationTime))
}

// longer returns for how many more ms something exists whose time begins again with each new leader.
func (r *round) extraMillis(since int64, lasts time.Duration) int64 {
	end := since + int64(lasts)
	for _, at := range r.leaderChanges {
		if since <= at && at <= end {
			end = at + int64(lasts)
		}
	}
	for _, fault := range r.withoutDisk {
		if fault[0] <= end && since <= fault[1] {
			end = max(end, fault[1]+int64(lasts))
		}
	}
	return (end - since - int64(lasts)) / 1e6
}

// during reports whether a call was made during one of the faults, or within margin before or after one.
func during(op *lincheck.Op, faults [][2]int64, margin time.Duration) bool {
	return slices.ContainsFunc(faults, func(fault [2]int64) bool {
		return fault[0] <= op.Return+int64(margin) && op.Call <= fault[1]+int64(margin)
	})
}

// watchLeaders notes when the leader of a cluster changes, as the logs of the nodes tell, until ctx ends. Their own times are
// of no use, since wall clocks jump.
func (r *round) watchLeaders(ctx context.Context) {
	read := map[string]int64{}
	for ctx.Err() == nil {
		for _, p := range r.d.Processes {
			log, err := os.ReadFile(p.Log())
			if err != nil || int64(len(log)) <= read[p.Name] {
				continue
			}
			r.mu.Lock()
			for range bytes.Count(log[read[p.Name]:], []byte(`"msg":"leading"`)) {
				r.leaderChanges = append(r.leaderChanges, now())
				r.leaders = append(r.leaders, p)
			}
			r.mu.Unlock()
			read[p.Name] = int64(len(log))
		}
		pauseFor(ctx, 100*time.Millisecond)
	}
}
