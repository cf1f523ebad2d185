package bootclock

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// envPrintClock makes TestBootClockCountsSuspendedTime print the clock instead of testing it.
const envPrintClock = "BOOTCLOCK_TEST_PRINT"

// A time namespace can advance the boot time without the monotonic time, as a suspend does.
func TestBootClockCountsSuspendedTime(t *testing.T) {
	if os.Getenv(envPrintClock) != "" {
		fmt.Println(int64(Now()))
		return
	}
	const suspended = 24 * time.Hour
	unshare := needs.Program(t, "util-linux", "unshare")
	afterSuspend := func(command ...string) *exec.Cmd {
		flags := []string{"--map-root-user", "--fork", "--time", "--boottime", strconv.Itoa(int(suspended.Seconds()))}
		return exec.CommandContext(t.Context(), unshare, append(flags, command...)...)
	}
	if out, err := afterSuspend("true").CombinedOutput(); err != nil {
		needs.Missing(t, "this test needs the permission to make a time namespace: "+string(out))
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := afterSuspend(self, "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), envPrintClock+"=1")

	before := Now()
	out, err := child.CombinedOutput()
	after := Now()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var got time.Duration
	if _, err := fmt.Sscan(string(out), &got); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got < before+suspended || got > after+suspended {
		t.Errorf("got %v after a suspend of %v, want from %v to %v", got, suspended, before+suspended, after+suspended)
	}
}
