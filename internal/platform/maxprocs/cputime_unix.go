//go:build unix

package maxprocs

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that this process has consumed, or zero if it is unknown.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
