package commands

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// useIdlePriority gives this process the lowest CPU priority, SCHED_IDLE. The policy is set per
// thread, and new threads inherit it.
func useIdlePriority() {
	idle := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_IDLE}
	for range 2 { // the second pass catches threads started during the first
		threads, _ := os.ReadDir("/proc/self/task")
		for _, thread := range threads {
			if id, err := strconv.Atoi(thread.Name()); err == nil {
				_ = unix.SchedSetAttr(id, &idle, 0)
			}
		}
	}
}
