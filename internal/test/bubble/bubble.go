// Package bubble runs tests in the virtual time of package testing/synctest.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"holdfast/internal/test/racetest"
)

// Test is [synctest.Test], except that the process uses a single processor while f runs under the
// race detector.
//
// All timers of a bubble share one context of the race detector. If two threads fire expired timers
// at the same time, they corrupt that context, and the test binary crashes (go.dev/issue/78156). A
// single processor rules that out. The detector still finds races, since it checks the
// happens-before order of accesses and not their timing.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if racetest.Enabled {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

// running counts the bubbles that are running under the race detector. There can be several,
// because tests may run in parallel.
var running struct {
	sync.Mutex
	bubbles    int
	processors int // GOMAXPROCS before the first of the bubbles started
}

func enter() {
	running.Lock()
	defer running.Unlock()
	if running.bubbles == 0 {
		running.processors = runtime.GOMAXPROCS(1)
	}
	running.bubbles++
}

func leave() {
	running.Lock()
	defer running.Unlock()
	running.bubbles--
	if running.bubbles == 0 {
		runtime.GOMAXPROCS(running.processors)
	}
}
