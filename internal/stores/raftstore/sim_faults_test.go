package raftstore

import (
	"context"
	"holdfast/internal/test/raftsim"
	"math/rand/v2"
	"sync"
	"time"
)

// simFault is a fault that begins, lasts for a while, and is repaired.
type simFault struct {
	name    string
	longest time.Duration
	begin   func(w *world, rng *rand.Rand) (end func())
}

var simFaults = []simFault{
	{"crash", 700 * time.Millisecond, func(w *world, rng *rand.Rand) func() { return w.crash(rng, w.pick(rng)) }},
	{"crash of all", 300 * time.Millisecond, func(w *world, rng *rand.Rand) func() { return w.crash(rng, w.nodes...) }},
	{"stop", 300 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.pick(rng)
		n.keepDown(1)
		n.stop(n.running())
		return func() { n.keepDown(-1); n.start() }
	}},
	{"step down", 0, func(w *world, rng *rand.Rand) func() {
		ctx, cancel := context.WithTimeout(context.Background(), simPatience)
		defer cancel()
		if l := w.pick(rng).running(); l != nil {
			l.StepDown(ctx)
		}
		return func() {}
	}},
	{"snapshot", 0, func(w *world, rng *rand.Rand) func() {
		if l := w.pick(rng).running(); l != nil {
			l.raft.Snapshot().Error()
		}
		return func() {}
	}},
	{"cut off", 1200 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.pick(rng).index
		return w.cut(func(from, to int) bool { return from == n || to == n })
	}},
	{"cut in two", 1200 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		side := make([]bool, len(w.nodes))
		for i := range side {
			side[i] = rng.IntN(2) == 0
		}
		return w.cut(func(from, to int) bool { return side[from] != side[to] })
	}},
	{"cut one way", 1200 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		a, b := w.pick(rng).index, rng.IntN(len(w.nodes))
		if rng.IntN(2) == 0 {
			a, b = b, a
		}
		return w.cut(func(from, to int) bool { return from == a && to == b })
	}},
	{"deaf", 1200 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n := w.pick(rng).index
		return w.cut(func(_, to int) bool { return to == n })
	}},
	{"loss", 1500 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		drop, twice := rng.Float64()/2, rng.Float64()/2
		return w.changeLinks(func(l *raftsim.Link) { l.Drop, l.Duplicate = drop, twice }, func(l *raftsim.Link) { l.Drop, l.Duplicate = 0, 0 })
	}},
	{"slow network", 1500 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		slowest := time.Duration(1 + rng.Int64N(int64(raftsim.SlowDelay)))
		return w.changeLinks(func(l *raftsim.Link) { l.MaxDelay = slowest }, func(l *raftsim.Link) { l.MaxDelay = raftsim.DefaultDelay })
	}},
	{"slow disk", 1500 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		n, slowest := w.pick(rng), time.Duration(1+rng.Int64N(int64(300*time.Millisecond)))
		return n.onDisk(func(d *raftsim.Disk) { d.MaxWrite = slowest }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
	}},
	{"full disk", 700 * time.Millisecond, func(w *world, rng *rand.Rand) func() {
		return w.pick(rng).onDisk(func(d *raftsim.Disk) { d.Full = true }, func(d *raftsim.Disk) { d.Full = false })
	}},
	{"members", 0, (*world).changeMembers},
	{"very slow disk", 2 * time.Second, slowDisk},
	{"crash at a write", 500 * time.Millisecond, crashAtWrite},
	{"crash at a vote", 200 * time.Millisecond, crashAtVote},
	{"return of a leader", 0, returnOfLeader},
	{"return in steps", 0, returnInSteps},
	{"pause", 0, pauseProcess},
	{"late messages", 1500 * time.Millisecond, lateMessages},
	{"heartbeats only", 1500 * time.Millisecond, heartbeatsOnly},
	{"outdated", 0, outdated},
	{"many hand-overs", 0, manyHandOvers},
}

// injectFaults injects and repairs faults for the duration long. The seed determines each fault's
// kind, time, duration and node, except that half of the faults target the current leader.
func (w *world) injectFaults(long time.Duration) {
	draw := rand.New(rand.NewPCG(w.seed, 1))
	var done sync.WaitGroup
	for end := time.Now().Add(long); time.Now().Before(end); {
		time.Sleep(20*time.Millisecond + time.Duration(draw.Int64N(int64(w.mixture.gap))))
		rng := rand.New(rand.NewPCG(draw.Uint64(), draw.Uint64()))
		fault := choose(draw, w.mixture.faults...)
		w.count(fault.name)
		done.Go(func() {
			w.faultChanged(1)
			w.logEvent("%s begins; leading: %v", fault.name, w.leaders())
			undo := fault.begin(w, rng)
			if fault.longest > 0 {
				time.Sleep(time.Duration(w.mixture.scale * float64(rng.Int64N(int64(fault.longest)))))
			}
			undo()
			w.logEvent("%s is over", fault.name)
			w.faultChanged(-1)
		})
	}
	w.stalls.Store(nil)
	done.Wait()
}

// faultChanged records that a fault begins or ends.
func (w *world) faultChanged(by int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Since(w.began)
	if w.faults == 0 {
		w.calm[len(w.calm)-1].to = now
	}
	if w.faults += by; w.faults == 0 {
		w.calm = append(w.calm, span{now + overcome, 1 << 62})
	}
}

// overcome is the maximum time that the cluster needs to recover from a fault.
const overcome = 500 * time.Millisecond

// leaders returns the nodes that believe that they lead.
func (w *world) leaders() []string {
	var ids []string
	for _, n := range w.nodes {
		if l := n.running(); l != nil && l.leading.Load() {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// pick returns the leader half of the time, and otherwise a random node.
func (w *world) pick(rng *rand.Rand) *simNode {
	n, leader := w.nodes[rng.IntN(len(w.nodes))], rng.IntN(2) == 0
	for _, other := range w.nodes {
		if l := other.running(); leader && l != nil && l.leading.Load() {
			return other
		}
	}
	return n
}

// keepDown adds by to the number of faults that keep the node down.
func (n *simNode) keepDown(by int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down += by
}

func (w *world) crash(rng *rand.Rand, nodes ...*simNode) func() {
	heardAfter := time.Duration(rng.Int64N(int64(time.Second)))
	if rng.IntN(2) == 0 {
		heardAfter = 0
	}
	for _, n := range nodes {
		n.keepDown(1)
		n.crash(heardAfter)
	}
	return func() {
		var started sync.WaitGroup // a node that joins needs the others
		for _, n := range nodes {
			n.keepDown(-1)
			started.Go(n.start)
		}
		started.Wait()
	}
}

// cut cuts some links, and returns a function that restores them.
func (w *world) cut(which func(from, to int) bool) func() {
	change := func(by int) {
		w.assumeMajority()
		w.network.Change(func(link func(from, to int) *raftsim.Link) {
			for from := range w.nodes {
				for to := range w.nodes {
					if which(from, to) {
						link(from, to).Cuts += by
					}
				}
			}
		})
		w.updateIsolated()
	}
	change(1)
	return func() { change(-1) }
}

// changeLinks changes all links, and returns a function that restores them.
func (w *world) changeLinks(to, back func(*raftsim.Link)) func() {
	change := func(do func(*raftsim.Link)) {
		w.network.Change(func(link func(from, to int) *raftsim.Link) {
			for from := range w.nodes {
				for to := range w.nodes {
					do(link(from, to))
				}
			}
		})
	}
	change(to)
	return func() { change(back) }
}

// onDisk changes the disk of a node, and returns a function that restores it.
func (n *simNode) onDisk(to, back func(*raftsim.Disk)) func() {
	change := func(do func(*raftsim.Disk)) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.disk.Change(do)
	}
	change(to)
	return func() { change(back) }
}
