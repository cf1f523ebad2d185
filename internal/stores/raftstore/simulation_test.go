package raftstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/lincheck"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
	"holdfast/internal/test/raftsim"
)

var (
	simSeed  = flag.Uint64("simulation.seed", 0, "the first seed of the simulation")
	simSeeds = flag.Int("simulation.seeds", 0, "how many seeds the simulation tries; 0 is 10, and 100 in make test-all")
	simOnly  = flag.String("simulation.only", "", "the only kind of fault")
	simLong  = flag.Duration("simulation.time", 3*time.Second, "how long harm is done with each seed, in virtual time")
)

// The rules must hold under all faults of nodes, disks and the network. The seed determines all random choices of the simulation,
// but not the order in which goroutines run. So two runs with the same seed are similar, but not equal: repeat a seed that has
// failed several times.
func TestSimulation(t *testing.T) {
	// Under the race detector, bubble.Test limits the process to one CPU, which the simulation keeps
	// busy. Parallel tests on the real clock would then run into the store's timeouts.
	if !racetest.Enabled {
		t.Parallel()
	}
	seeds := cmp.Or(*simSeeds, needs.Cases(10, 100))
	if racetest.Enabled {
		seeds = min(seeds, seedsWithRaceDetector())
	}
	did := map[string]int{}
	for i := range seeds {
		seed := *simSeed + uint64(i)
		if err := simulate(t, seed, *simLong, did); err != nil {
			t.Errorf("seed %d: %v\nto repeat it: go test ./internal/stores/raftstore -run TestSimulation -count 20 -failfast -simulation.seed %d -simulation.seeds 1",
				seed, err, seed)
		}
	}
	t.Log(did)
	if did[undecided] > max(1, seeds/10) {
		t.Errorf("%d histories, of which %d are undecided", seeds, did[undecided])
	}
}

// seedsWithRaceDetector returns the number of seeds to run under the race detector. Each takes ten
// times as long, and any seed can reveal a race.
func seedsWithRaceDetector() int {
	if needs.Quick() {
		return 2
	}
	return 10
}

// With the race detector, this test runs most of the simulation, and a part of the conformance suite, in a test binary without it.
// The rest of the simulation shows races in a cluster, and so do TestLimitsOfThreeNodes and the histories of past locks.
func TestWithoutRaceDetector(t *testing.T) {
	needs.Long(t)
	racetest.RunWithout(t, "^Test(Simulation.*|ConformanceOf(ThreeNodes|.*Pipelined.*)|TornTailIsRemoved)$",
		fmt.Sprint("-simulation.seed=", *simSeed), fmt.Sprint("-simulation.seeds=", *simSeeds),
		"-simulation.only="+*simOnly, fmt.Sprint("-simulation.time=", *simLong))
}

// With very many calls whose outcome is unknown, the search for an order of all calls can take forever. Then only the other
// checks run.
const (
	enough    = 2 * time.Second
	undecided = "undecided"
)

// simulate runs one seed, and returns what went wrong.
func simulate(t *testing.T, seed uint64, long time.Duration, did map[string]int, prepare ...func(*world)) error {
	size, lone := 3, seed%20 == 7
	switch {
	case seed%5 == 4:
		size = 5
	case seed%10 == 7:
		size = 1
	}
	var w *world
	var history []lincheck.Op
	inVirtualTime(t, func(t *testing.T) {
		w = newWorld(t, seed, size, lone, append([]func(*world){newMixture(seed).prepare}, prepare...)...)
		history = w.run(long)
	})
	problems := w.problems
	verdict := lincheck.Check(history, enough)
	for _, problem := range verdict.Problems {
		if strings.Contains(problem, "nor that there is none") {
			did[undecided]++
			continue
		}
		problems = append(problems, problem)
	}
	for what, n := range w.counts {
		did[what] += n
	}
	did["calls"] += len(history)
	did["weighted grants"] += lincheck.WeightedGrants(history)
	if len(problems) == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "holdfast-simulation-")
	err = errors.Join(err, verdict.Save(dir), os.WriteFile(filepath.Join(dir, "timeline.txt"), []byte(w.timeline.String()), 0o644))
	return errors.Join(fmt.Errorf("%s\nafter %v\nthe history is in %s", strings.Join(problems[:min(len(problems), 20)], "\n"), w.counts, dir), err)
}

// inVirtualTime runs f in virtual time. All goroutines that f starts must exit before it returns,
// except those that hashicorp/raft v1.7.3 leaks after a failed leadership transfer or for a future
// left pending at shutdown.
func inVirtualTime(t *testing.T, f func(*testing.T)) {
	defer func() {
		failed := recover()
		if failed == nil {
			return
		}
		stacks := make([]byte, 16<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		for stack := range strings.SplitSeq(string(stacks), "\n\n") {
			head, _, _ := strings.Cut(stack, "\n")
			known := strings.Contains(stack, "(*Raft).leadershipTransfer(") || strings.Contains(stack, "(*Raft).leaderLoop.func") ||
				strings.Contains(stack, "(*deferError).Error(") // a future that Raft never completes; see Close and transferLeadership
			if strings.Contains(head, "synctest bubble") && !known {
				t.Errorf("this goroutine is still running: %s", stack)
			}
		}
		if t.Failed() {
			panic(failed)
		}
	}()
	bubble.Test(t, f)
}

// run lets clients work during faults, and then checks the state. When it returns, all goroutines of the world have ended.
func (w *world) run(long time.Duration) []lincheck.Op {
	record := lincheck.NewRecorder(func() int64 { return int64(time.Since(w.began)) }, nil)
	work := &lincheck.Workload{Seed: w.seed, Name: "sim", Groups: 2, Owners: 3, Weights: w.seed%2 == 1}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		w.injectFaults(long)
		time.Sleep(time.Second) // for the nodes to recover
		cancel()
	}()
	w.stopping.Go(func() { w.needLevel(ctx) })
	w.stopping.Go(func() { w.stepWallClocks(ctx) })
	for owner := range longOwners {
		w.stopping.Go(func() { w.holdLongLocks(ctx, owner) })
	}
	work.Run(ctx, record, &lincheck.Register{}, w.client)
	settled, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := work.Settle(settled, w.client(0)); err != nil {
		w.problem("%v", err)
	}
	w.agree()
	for _, n := range w.nodes {
		if l := n.running(); l != nil {
			w.counts["elections"] = max(w.counts["elections"], int(l.raft.CurrentTerm()))
		}
		n.stop(n.running())
	}
	w.stopping.Wait()
	history := record.History()
	for i := range history {
		op := &history[i]
		calm := slices.ContainsFunc(w.calm, func(s span) bool { return int64(s.from) <= op.Call && op.Return <= int64(s.to) })
		mayExpire := op.Return-op.Call >= op.Exp*1e6 // the hold may expire before its grant is delivered, since a disk may stall at any time
		op.Retried = op.Kind == lincheck.Lock && (!calm || mayExpire)
	}
	return history
}

// agree waits until all nodes have the same table.
func (w *world) agree() {
	var tables [][]byte
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		tables = tables[:0]
		for _, n := range w.nodes[:w.size] {
			var b bytes.Buffer
			if l := n.running(); l != nil {
				l.engine.Snapshot().WriteTo(&b)
			}
			tables = append(tables, b.Bytes())
		}
		same := true
		for _, table := range tables {
			same = same && bytes.Equal(table, tables[0])
		}
		if same {
			return
		}
	}
	w.problem("the nodes have different tables: %q", tables)
}

// Without the patch, a follower commits entries that the leader has not compared, and one lock
// has two owners.
func TestSimulationFindsEntriesCommittedTooEarly(t *testing.T) {
	racetest.Skip(t)
	t.Setenv("TMPDIR", t.TempDir()) // for what simulate saves
	for seed := range uint64(500) {
		err := simulate(t, seed, *simLong, map[string]int{}, func(w *world) {
			w.without, w.snapshotEvery = commitPatch, 1<<16
			w.mixture.faults = faultsNamed("return of a leader")
		})
		if err != nil && strings.Contains(err.Error(), "has applied entry") {
			t.Logf("seed %d: %s", seed, strings.SplitN(err.Error(), "\n", 2)[0])
			return
		}
	}
	t.Error("the simulation has not found the fault")
}

// The disk reports writes as complete, and then loses them in a crash.
func TestSimulationFindsDiskThatLies(t *testing.T) {
	racetest.Skip(t)
	t.Setenv("TMPDIR", t.TempDir()) // for what simulate saves
	for seed := range uint64(50) {
		err := simulate(t, seed, *simLong, map[string]int{}, func(w *world) {
			for _, n := range w.nodes {
				n.disk.Change(func(d *raftsim.Disk) { d.LostEntries = 2 })
			}
		})
		if err != nil {
			t.Logf("seed %d: %s", seed, strings.SplitN(err.Error(), "\n", 2)[0])
			return
		}
	}
	t.Error("the simulation has not found the fault")
}
