package redischeck

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// outageTime is longer than one timeout of a store, so that some pipelines straddle the outage's end.
const outageTime = 5 * time.Second

func TestOutageReleasesNoLockWithoutTheWriteInFront(t *testing.T) {
	needs.Integration(t)
	binary, goRedis := serverBinary(t), filepath.Join(t.TempDir(), "outage")
	if output, err := exec.Command("go", "build", "-C", "../goclients", "-o", goRedis, "./outage").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	for _, name := range []string{"cluster-3", "redis"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := evidenceDir(t)
			servers := deployments[name](site{t: t, dir: dir, program: binary})
			// The clients use the first server, which keeps running.
			stopped := []interface {
				Pause()
				Resume()
			}{servers[0].backend}
			if name == "cluster-3" {
				awaitLeader(t, servers)
				stopped = append(stopped[:0], servers[1], servers[2])
			}

			outage := make(chan struct{})
			var running sync.WaitGroup
			startGoRedis(t, &running, outage, goRedis, servers[0].redis, filepath.Join(dir, "ca.pem"), outageTime.String())
			rng := rand.New(rand.NewPCG(needs.Seed(t), 0))
			const workers = 30
			for i := range workers {
				finish := preparePipeline(t, servers[0], fmt.Sprintf("worker-%d/", i), rng)
				running.Go(func() {
					<-outage
					time.Sleep(outageTime * time.Duration(i) / workers)
					finish()
				})
			}
			for _, process := range stopped {
				process.Pause()
			}
			close(outage)
			time.Sleep(outageTime)
			for _, process := range stopped {
				process.Resume()
			}
			running.Wait()
		})
	}
}

// startGoRedis starts the program goclients/outage, and waits until it holds its locks. The program
// continues when the outage channel is closed.
func startGoRedis(t *testing.T, running *sync.WaitGroup, outage <-chan struct{}, program string, args ...string) {
	command := exec.CommandContext(t.Context(), program, args...)
	var log strings.Builder
	command.Stderr = &log
	input, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatalf("go-redis took no locks: %v: %s", command.Wait(), &log)
	}
	running.Go(func() {
		<-outage
		input.Close()
		if err := command.Wait(); err != nil {
			t.Errorf("go-redis: %v", err)
		}
		t.Logf("go-redis: %s", &log)
	})
}

// preparePipeline takes a lock. It returns a function that sends a random pipeline with a data write
// and the release, and fails the test if only the release takes effect.
func preparePipeline(t *testing.T, s *server, prefix string, rng *rand.Rand) (finish func()) {
	p, err := dial(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)
	lock, result := prefix+"lock", prefix+"result"
	redistest.Eventually(t, "the lock is granted", func() bool {
		return p.do(replyTimeout, []string{"SET", lock, "mine", "EX", "3600"}) == "OK"
	})
	commands := [][]string{{"SET", result, "done", "EX", "3600"}}
	for i := range rng.IntN(3) {
		other := fmt.Sprint(prefix, i)
		commands = append(commands, pick(rng,
			[]string{"GET", other}, []string{"INCR", other}, []string{"DEL", other},
			// These two make the server divide the pipeline into several batches.
			[]string{"PUBLISH", other, "done"}, []string{"PING", strings.Repeat("x", 5000)},
		))
	}
	commands = append(commands, []string{"DELIFEQ", lock, "mine"})
	return func() {
		p.do(replyTimeout, commands...)
		var state string
		for end := time.Now().Add(replyTimeout); state == "" || state[0] == '-'; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Errorf("MGET still gets %s, want the outage to end", state)
				return
			}
			state = p.do(replyTimeout, []string{"MGET", lock, result})
		}
		if !slices.Contains([]string{array([]string{"mine", null}), array([]string{"mine", "done"}), array([]string{null, "done"})}, state) {
			t.Errorf("the lock and the result are %s after %.20q, want no release without the write", state, commands)
		}
	}
}
