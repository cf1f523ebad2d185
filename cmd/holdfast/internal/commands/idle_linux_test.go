package commands

import (
	"os"
	"os/exec"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// The process cannot go back to its former priority, so the test runs in another one.
func TestAllThreadsUseIdleTime(t *testing.T) {
	if os.Getenv("TEST_IDLE") == "" {
		test := exec.Command(os.Args[0], "-test.run=^TestAllThreadsUseIdleTime$")
		test.Env = append(os.Environ(), "TEST_IDLE=1")
		if out, err := test.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	useIdlePriority()
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil || len(threads) < 2 {
		t.Fatalf("got %d threads, %v", len(threads), err)
	}
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if got, err := unix.SchedGetAttr(id, 0); err != nil || got.Policy != unix.SCHED_IDLE {
			t.Errorf("thread %d: got %+v, %v", id, got, err)
		}
	}
}
