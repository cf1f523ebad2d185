package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/raftsim"
	"holdfast/internal/wire"
)

// The simulation changes the members as operators do: it repeats each change until it succeeds, and a node that joins again
// starts with an empty disk.

// simMemberFaults are the faults that change the membership. Only one runs at a time, because a
// three-node cluster cannot survive two lost disks.
var simMemberFaults = []simFault{
	{"a node comes and goes", 700 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.spare
		w.join(n)
		return func() { w.remove(n, rng); n.loseDisk(rng, true) }
	}},
	{"a node is replaced", 700 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.nodes[rng.IntN(w.size)]
		w.remove(n, rng)
		n.loseDisk(rng, true)
		return func() { w.join(n) }
	}},
	// The node has not been removed, so the cluster must reject it. The node must not vote in the
	// meantime.
	{"a node loses its disk", 700 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.nodes[rng.IntN(w.size)]
		n.loseDisk(rng, false)
		n.keepDown(-1)
		n.start()
		return func() {
			w.remove(n, rng)
			n.loseDisk(rng, true)
			w.join(n)
		}
	}},
}

// changeMembers begins one of simMemberFaults, unless one is in progress.
func (w *world) changeMembers(rng *rand.Rand) func() {
	kind := simMemberFaults[rng.IntN(len(simMemberFaults))]
	if w.size == 1 {
		kind = simMemberFaults[0] // the only node cannot go
	}
	if w.spare == nil || !w.members.CompareAndSwap(false, true) {
		return func() {}
	}
	w.count(kind.name)
	w.logEvent("%s: begins", kind.name)
	w.assumeMajority()
	undo := kind.begin(w, rng)
	w.logEvent("%s: half", kind.name)
	time.Sleep(time.Duration(rng.Int64N(int64(kind.longest))))
	return func() {
		undo()
		w.logEvent("%s: is over", kind.name)
		w.members.Store(false)
		w.updateIsolated()
	}
}

// retry repeats an attempt until it succeeds.
func (w *world) retry(what string, try func() bool) {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if try() {
			return
		}
	}
	w.problem("%s: it cannot be done", what)
}

// remove removes n from the cluster. The node may never find out.
func (w *world) remove(n *simNode, rng *rand.Rand) {
	n.setChanging(true)
	w.retry("removal of "+n.id, func() bool {
		l := w.nodes[rng.IntN(len(w.nodes))].running()
		if l == nil {
			return false
		}
		ctx, cancel := context.WithTimeout(context.Background(), simPatience)
		defer cancel()
		err := l.RemoveNode(ctx, n.id)
		select {
		case <-l.over:
			return false // the node has stopped, so its response may have been lost
		default:
		}
		w.logEvent("removal of %s: %v", n.id, err)
		return err == nil || holdfast.ErrorCode(err) == holdfast.CodeNotFound
	})
	w.logEvent("%s is removed", n.id)
}

// loseDisk kills the node's process, replaces its disk with an empty one, and keeps it down.
func (n *simNode) loseDisk(rng *rand.Rand, later bool) {
	if later {
		time.Sleep(time.Duration(rng.Int64N(int64(2 * removalInterval))))
	}
	n.setChanging(true)
	n.keepDown(1)
	n.crash(time.Duration(rng.Int64N(int64(time.Second))))
	n.lock <- struct{}{}
	defer func() { <-n.lock }()
	if err := errors.Join(os.RemoveAll(n.dir), os.MkdirAll(n.dir, 0o700)); err != nil {
		n.world.problem("%v", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = raftsim.NewDisk(rand.New(rand.NewPCG(rng.Uint64(), rng.Uint64())))
	n.world.logEvent("%s has an empty disk", n.id)
}

// join starts a node after loseDisk, and waits until it is a voter.
func (w *world) join(n *simNode) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(n.index)))
	n.setChanging(true)
	n.keepDown(-1)
	n.start()
	w.retry("joining of "+n.id, func() bool {
		if n.takeRefused() {
			// An earlier removal was lost.
			w.count("refused")
			w.remove(n, rng)
			n.loseDisk(rng, false)
			n.keepDown(-1)
		}
		n.start()
		l := n.running()
		if l == nil {
			return false
		}
		if me, ok := l.members.member(n.id); !ok || me.Suffrage != raft.Voter {
			return false
		}
		// The node may have become a voter long ago; and a change that is not committed can be lost with one of the others.
		for _, other := range w.nodes {
			if l := other.running(); l != nil && l.leading.Load() {
				free := l.members.lock()
				if free == nil {
					return false
				}
				defer free()
				me, ok := l.members.member(n.id)
				return ok && me.Suffrage == raft.Voter
			}
		}
		return false
	})
	n.setChanging(false)
	n.start()
	w.logEvent("%s has joined", n.id)
}

// setChanging records whether the node's membership is changing. During a change, its process may
// exit on its own, and it joins the cluster when it starts.
func (n *simNode) setChanging(to bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changing, n.refused = to, false
}

func (n *simNode) isChanging() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changing
}

// setRefused records that the process has exited on its own.
func (n *simNode) setRefused() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused = true
}

func (n *simNode) takeRefused() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	was := n.refused
	n.refused = false
	return was
}

// whomToJoin returns a client for the other nodes.
func (n *simNode) whomToJoin() *client.Client {
	c, err := client.Options{Patience: 5 * time.Second, Plain: true, Transport: simAsking{n}}.New("http://simulated")
	if err != nil {
		n.world.t.Fatal(err)
	}
	return c
}

// simAsking sends cluster status requests to another node.
type simAsking struct{ node *simNode }

func (a simAsking) RoundTrip(request *http.Request) (*http.Response, error) {
	w := a.node.world
	time.Sleep(10 * time.Millisecond)
	for _, other := range w.nodes {
		l := other.running()
		if other == a.node || l == nil || w.network.IsCut(a.node.index, other.index) {
			continue
		}
		cluster, err := l.Cluster(request.Context())
		if err != nil {
			continue
		}
		return &http.Response{
			StatusCode: http.StatusOK, Status: "200 OK", Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: request,
			Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(wire.AppendCluster(nil, cluster))),
		}, nil
	}
	return nil, fmt.Errorf("no node to ask")
}
