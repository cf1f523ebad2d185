package redischeck

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"holdfast/internal/test/faults"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

var (
	seed          = flag.Uint64("seed", 1, "seed of all random choices; zero takes a random one")
	duration      = flag.Duration("time", 0, "for how long to check each deployment; zero is a few histories of each workload")
	pause         = flag.Duration("pause", 0, "idle time after each round of histories")
	only          = flag.String("only", "", "the only deployment to test")
	leaderChanges = flag.Bool("leader-changes", false, "in two of three rounds, depose the cluster's leader, or interrupt the Redis backend or one of its servers")
	program       = flag.String("program", "", "the binary to test, or a clone of the repository to build; empty is this clone")
	previous      = flag.String("previous", "", "the binary of the previous release, for one node of the cluster")
)

func TestRealRedisSatisfiesTheModel(t *testing.T) {
	needs.Integration(t)
	r := run{t: t, dir: evidenceDir(t), model: model{strict: true}, servers: []*server{{redis: redistest.Start(t).Addr()}}}
	r.checkHistories()
}

func TestRedisPortIsLinearizable(t *testing.T) {
	needs.Integration(t)
	if *only != "" && deployments[*only] == nil {
		t.Skipf("this check runs only on %v", slices.Sorted(maps.Keys(deployments)))
	}
	binary := serverBinary(t)
	for name, start := range deployments {
		if *only != "" && *only != name {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := evidenceDir(t)
			r := run{t: t, dir: dir, servers: start(site{t: t, dir: dir, program: binary}), cluster: name == "cluster-3"}
			r.checkHistories()
		})
	}
}

// serverBinary returns the binary that -program selects, and builds it if necessary.
func serverBinary(t *testing.T) string {
	binary := *program
	if file, err := os.Stat(binary); binary == "" || err == nil && file.IsDir() {
		binary, err = faults.Build(t.TempDir(), binary)
		if err != nil {
			t.Fatal(err)
		}
	}
	return binary
}

// evidenceDir returns a temporary directory that is kept if the test fails.
func evidenceDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "holdfast-redischeck-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(dir)
		}
	})
	return dir
}

// run checks a series of histories on one deployment.
type run struct {
	t       *testing.T
	dir     string
	model   model
	servers []*server
	cluster bool

	operations, failures, elections int
}

func (r *run) checkHistories() {
	seed := cmp.Or(*seed, rand.Uint64N(1_000_000))
	r.t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	checkConfirmed := func() {}
	if !r.model.strict {
		checkConfirmed = r.startConfirmingClients(seed)
	}
	n := 0
	for began := time.Now(); *duration == 0 && n < 4 || time.Since(began) < *duration; n++ {
		r.round(n, rng, len(r.servers) > 1 && *leaderChanges && n%3 != 0)
		time.Sleep(*pause)
	}
	checkConfirmed()
	r.t.Logf("%d rounds, %d with a leader change; %d operations, of which %d failed", n, r.elections, r.operations, r.failures)
	if succeeded, turns := r.operations-r.failures, n*len(workloads)*clients*turnsPerClient; succeeded < turns/2 {
		r.t.Errorf("%d operations succeeded, want at least %d; see %s", succeeded, turns/2, r.dir)
	}
}

func (r *run) leadership() leadership {
	if !r.cluster {
		return leadership{}
	}
	return awaitLeader(r.t, r.servers)
}

// round records one history of each workload concurrently, and checks them. If depose is set, it
// changes the leader while the clients are running, or injects one of the backendFaults. In every
// other round, the clients of all histories share one connection per server.
func (r *run) round(n int, rng *rand.Rand, depose bool) {
	before, servers := r.leadership(), r.servers
	var shared *sharedPipelines
	if n%2 == 1 {
		shared = new(sharedPipelines)
		defer shared.close()
	}
	var histories []*history
	var running sync.WaitGroup
	for i, w := range workloads {
		h := &history{prefix: fmt.Sprintf("history-%d-%d:", n, i), workload: w, shared: shared, began: time.Now(), warmedUp: make(chan struct{})}
		histories = append(histories, h)
		for client := range clients {
			own := rand.New(rand.NewPCG(rng.Uint64(), 0))
			running.Go(func() { h.runClient(client, own, servers) })
		}
	}
	if depose {
		select {
		case <-histories[0].warmedUp:
		case <-time.After(time.Minute):
			r.t.Fatalf("the clients make no progress; see %s", r.dir)
		}
		if r.cluster {
			pick(rng, leaderFaults...)(r.t, before.leader)
		} else {
			pick(rng, backendFaults...)(r.t, pick(rng, servers...))
		}
	}
	running.Wait()

	elected := r.leadership() != before // a busy machine can cause an election too
	if elected {
		r.elections++
	}
	for _, h := range histories {
		r.count(h)
		r.check(h, depose && r.cluster || elected)
	}
}

// count adds the operations of h to the totals, and fails the test if contention has failed one.
func (r *run) count(h *history) {
	for _, recorded := range h.operations {
		op := recorded.Input.(operation)
		r.operations++
		if op.failed() {
			r.failures++
		}
		if op.reply == contended {
			r.t.Errorf("%s %v, want no failure from contention; see %s", h.prefix, op, r.dir)
		}
	}
}

// searchTimeout limits one search. Most take milliseconds, but exhausting an invalid history with
// many lost attempts can take longer than this.
const searchTimeout = 3 * time.Minute

// check fails the test if h is not linearizable, or if the search does not finish.
func (r *run) check(h *history, leaderChanged bool) {
	model := r.model.porcupine()
	// Often, none of the operations with an unknown outcome has taken effect. The full search would try
	// that explanation last.
	known := slices.DeleteFunc(h.withLostAttempts(nil), func(op porcupine.Operation) bool { return op.Input.(operation).reply == unknown })
	if porcupine.CheckOperationsTimeout(model, known, searchTimeout/10) == porcupine.Ok {
		return
	}
	result, info := porcupine.CheckOperationsVerbose(model, h.withLostAttempts(nil), searchTimeout)
	for _, suspects := range h.suspects() {
		if !leaderChanged || result != porcupine.Illegal {
			break
		}
		result, info = porcupine.CheckOperationsVerbose(model, h.withLostAttempts(suspects), searchTimeout)
	}
	if result == porcupine.Ok {
		return
	}
	picture := filepath.Join(r.dir, "history.html")
	if err := porcupine.VisualizePath(model, info, picture); err != nil {
		r.t.Error(err)
	}
	longest := slices.MaxFunc(append(info.PartialLinearizations()[0], nil), func(a, b []int) int { return len(a) - len(b) })
	var lines strings.Builder
	for i, recorded := range h.operations {
		fmt.Fprintf(&lines, "%3d  connection %2d, %d to %d µs: %v\n", slices.Index(longest, i), recorded.ClientId, recorded.Call/1000, recorded.Return/1000, recorded.Input)
	}
	r.t.Fatalf("%s got %s, want a linearizable history; see %s. The first column is the position in the longest valid order.\n%s",
		h.prefix, result, picture, &lines)
}

func TestModelJudgesSequentialHistories(t *testing.T) {
	const undone = "0 WATCH A → OK, 1 INCR A → 1, %s 1 DEL A → 1, 0 EXEC GET B → %s"
	for text, want := range map[string]bool{
		fmt.Sprintf(undone, "", "[nil]"):                           true,
		fmt.Sprintf(undone, "0 GET A → 1,", "[nil]"):               false,
		fmt.Sprintf(undone, "0 GET A → 1,", "nil"):                 true,
		"0 WATCH A → OK, 1 DEL A → 0, 0 EXEC GET B → nil":          false,
		"0 INCR A → -UNKNOWN, 1 GET A → 1":                         true,
		"0 INCR A → -UNKNOWN, 1 GET A → 2":                         false,
		"0 INCR A → -UNKNOWN, 1 GET A → 1, 1 GET A → nil":          false,
		"0 INCR A → -TRYAGAIN, 1 GET A → 1":                        false,
		"0 INCR A → 1, 1 GET A → nil":                              false,
		"0 LOST INCR A → 1, 1 DEL A → 1, 0 INCR A → 1":             true,
		"0 LOST INCR A → 2, 0 INCR A → 2":                          false,
		"0 LOST RPUSH A 1 → 1, 1 LPOP A → 1, 0 RPUSH A 1 → 1":      false,
		"1 INCR A → 1, 0 LOST DEL A → 1, 1 DEL A → 1, 0 DEL A → 1": true,
		"1 INCR A → 1, 0 LOST DEL A → 1, 0 DEL A → 1, 1 DEL A → 1": false,
	} {
		var operations []porcupine.Operation
		for i, line := range strings.Split(text, ",") {
			connection, command, _ := strings.Cut(strings.TrimSpace(line), " ")
			op := operation{connection: number(connection), sequence: i + 1}
			command, op.lostAttempt = strings.CutPrefix(command, "LOST ")
			command, op.transaction = strings.CutPrefix(command, "EXEC ")
			command, op.reply, _ = strings.Cut(command, " → ")
			op.commands = []string{command}
			operations = append(operations, porcupine.Operation{Input: op, Call: int64(2 * i), Return: int64(2*i + 1)})
		}
		if got := porcupine.CheckOperations(model{}.porcupine(), operations); got != want {
			t.Errorf("%s: got linearizable = %v, want %v", text, got, want)
		}
	}
}
