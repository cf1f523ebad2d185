// Package maxprocs runs the Go scheduler on a single CPU for as long as one CPU is enough.
//
// A request passes through several goroutines, each of which runs for only a few microseconds. If
// the scheduler has an idle CPU, every such hand-off wakes a thread, which usually finds no work and
// goes back to sleep. With the disk store, those wake-ups cost about a quarter of the server's CPU
// time. They do not occur when GOMAXPROCS is 1.
package maxprocs

import (
	"context"
	"os"
	"runtime"
	"time"

	"holdfast/internal/platform/timing"
)

const (
	// busyInterval is the time between load checks while the process runs on a single CPU. The
	// process returns to all CPUs after maxBusy checks at full load. The two constants thus limit
	// how long a rising load or a long computation can delay requests.
	busyInterval = 20 * time.Millisecond

	// idleInterval is the longest time between load checks on a single CPU. While the server is
	// idle, the interval doubles until it reaches this limit. Without the backoff, the checks would
	// account for most of an idle server's CPU time.
	idleInterval = 400 * time.Millisecond

	// allInterval is the time between load checks on all CPUs.
	allInterval = time.Second
)

// Adapt switches GOMAXPROCS between 1 and its default value, depending on the CPU load of the
// process. When ctx is done, it restores the default and returns. The thresholds suit a server
// whose requests spend most of their time waiting for a disk.
//
// A switch stops all goroutines briefly, like the start of a garbage collection. It affects only
// scheduling: goroutines are still preempted, and a blocking system call releases the CPU.
//
// Adapt returns immediately if the environment sets GOMAXPROCS, if there is only one CPU, or if the
// platform does not report CPU time.
func Adapt(ctx context.Context) {
	cpus := runtime.GOMAXPROCS(0)
	if cpuTime() == 0 || os.Getenv("GOMAXPROCS") != "" || cpus == 1 {
		return
	}
	adapt(ctx, limitsFor(cpus), cpuTime, func(single bool) {
		if single {
			runtime.GOMAXPROCS(1)
		} else {
			runtime.SetDefaultGOMAXPROCS()
		}
	})
}

// adapt calls use whenever the process should switch to a single CPU or back to all CPUs. used
// returns the CPU time that the process has consumed so far.
func adapt(ctx context.Context, limits loadLimits, used func() time.Duration, use func(single bool)) {
	p := policy{loadLimits: limits}
	last, lastUsed := time.Now(), used()
	interval := allInterval
	for timing.Sleep(ctx, interval) {
		now, total := time.Now(), used()
		load := float64(total-lastUsed) / float64(now.Sub(last))
		last, lastUsed = now, total
		before := p.single
		p.observe(now, load)
		if p.single != before {
			use(p.single)
		}
		switch {
		case !p.single:
			interval = allInterval
		case load < idleLoad:
			interval = min(2*interval, idleInterval)
		default:
			interval = busyInterval
		}
	}
	if p.single {
		use(false)
	}
}
