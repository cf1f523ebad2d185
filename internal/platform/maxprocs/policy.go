package maxprocs

import "time"

// A load is measured in CPUs: a load of 0.5 keeps one CPU busy half of the time.
const (
	// maxBusy is the number of consecutive checks at full load after which the process returns to
	// all CPUs. A shorter burst does not cause a switch.
	maxBusy = 5

	// idleLoad is the load below which requests rarely have to wait for each other.
	idleLoad = 0.05

	// minPause and maxPause bound how long the process stays on all CPUs before it tries a single
	// CPU again. The pause doubles each time the process has to give up a single CPU within
	// minAttempt.
	minPause   = time.Second
	maxPause   = time.Minute
	minAttempt = 10 * time.Second
)

// loadLimits are the thresholds for switching.
type loadLimits struct {
	full float64 // on a single CPU, the load at which more CPUs are needed
	low  float64 // on all CPUs, the load below which a single CPU is worth trying
}

// limitsFor returns the thresholds for a machine with the given number of CPUs.
func limitsFor(cpus int) loadLimits {
	if cpus > 2 {
		// The other CPUs are probably idle, so switch to all CPUs early, before requests start to
		// queue up.
		return loadLimits{full: 0.7, low: 1}
	}
	// On a machine with two CPUs, the kernel and other processes need the second one, so stay on a
	// single CPU for as long as possible. The low limit can exceed 1 because part of the load on
	// two CPUs is the cost of waking threads. That cost disappears on a single CPU.
	return loadLimits{full: 0.97, low: 1.2}
}

// policy decides whether the process runs on a single CPU or on all CPUs. It starts with all.
type policy struct {
	loadLimits
	single bool          // the current decision
	since  time.Time     // when single last changed
	pause  time.Duration // minimum time on all CPUs before the next attempt
	busy   int           // consecutive checks at full load on a single CPU
}

// observe updates p.single after an interval that had the given load and ended at now.
func (p *policy) observe(now time.Time, load float64) {
	if !p.single {
		if load < p.low && now.Sub(p.since) >= p.pause {
			p.single, p.since, p.busy = true, now, 0
		}
		return
	}
	if load < p.full {
		p.busy = 0
		return
	}
	p.busy++
	if p.busy < maxBusy {
		return
	}
	if now.Sub(p.since) >= minAttempt {
		p.pause = minPause
	} else {
		p.pause = min(max(minPause, 2*p.pause), maxPause)
	}
	p.single, p.since = false, now
}
