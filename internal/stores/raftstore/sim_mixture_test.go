package raftstore

import (
	"fmt"
	"holdfast/internal/test/raftsim"
	"math/rand/v2"
	"slices"
	"time"
)

// mixture holds a seed's fault parameters: which kinds occur, how often, and how severe they are. A
// few severe faults find bugs that many mild ones hide, and vice versa.
type mixture struct {
	faults []simFault
	gap    time.Duration // the maximum time between the beginnings of two faults
	scale  float64       // multiplies the durations of faults
	stalls stalls

	snapshotEvery      uint64
	timeout            time.Duration // of raft's messages
	refusesUnreachable bool
	upgrade            bool // of the nodes, one after the other
}

func newMixture(seed uint64) *mixture {
	rng := rand.New(rand.NewPCG(seed, 2))
	m := &mixture{
		faults:             simFaults,
		gap:                choose(rng, 400*time.Millisecond, 400*time.Millisecond, time.Second, 2*time.Second),
		scale:              choose(rng, 0.3, 1, 1, 3),
		stalls:             stalls{choose(rng, 0, 0, 0.001, 0.01), choose(rng, 10*time.Millisecond, 200*time.Millisecond, time.Second)},
		snapshotEvery:      choose[uint64](rng, 4, 16, 64, 1<<16),
		timeout:            choose(rng, raftsim.MessageTimeout, raftsim.MessageTimeout, 2*time.Second),
		refusesUnreachable: rng.IntN(4) > 0,
		upgrade:            seed%3 == 0,
	}
	if rng.IntN(4) > 0 { // otherwise all faults
		m.faults = nil
		for range 1 + rng.IntN(6) {
			m.faults = append(m.faults, choose(rng, simFaults...))
		}
		if rng.IntN(2) == 0 { // faults around an election find the most
			m.faults = append(m.faults, faultsNamed("return of a leader", "return in steps", "crash at a vote")...)
		}
	}
	if *simOnly != "" {
		m.faults = faultsNamed(*simOnly)
	}
	return m
}

func faultsNamed(names ...string) []simFault {
	var found []simFault
	for _, f := range simFaults {
		if slices.Contains(names, f.name) {
			found = append(found, f)
		}
	}
	return found
}

// prepare changes a world before its nodes start.
func (m *mixture) prepare(w *world) {
	w.mixture = m
	w.checkpoints.Speedup = simSpeedup
	w.snapshotEvery = m.snapshotEvery
	w.network.Timeout, w.network.FailFast = m.timeout, m.refusesUnreachable
	if m.stalls.odds > 0 {
		w.stalls.Store(&m.stalls)
	}
	if m.upgrade {
		w.beginUpgrade()
	}
	w.logEvent("%v", m)
}

func (m *mixture) String() string {
	var names []string
	for _, f := range m.faults {
		names = append(names, f.name)
	}
	return fmt.Sprintf("faults %q, one in %v, lasting %v times as long; stalls: %+v; a snapshot every %d entries; messages time out after %v, unreachable nodes refuse: %v; upgrade: %v",
		names, m.gap, m.scale, m.stalls, m.snapshotEvery, m.timeout, m.refusesUnreachable, m.upgrade)
}

func choose[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }
