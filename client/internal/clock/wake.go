package clock

import (
	"sync"
	"time"
)

const (
	// wakeCheckInterval limits how long a WakeWatcher takes to notice that the machine has woken.
	wakeCheckInterval = time.Second

	// minSuspend is the smallest difference between the two clocks that counts as a suspend.
	minSuspend = 100 * time.Millisecond
)

// WakeWatcher reports when the machine has woken from a suspend, after which every running timer is
// late. It uses one timer for all of its callers, and is safe for concurrent use.
type WakeWatcher struct {
	// Needed reports whether anyone may still be waiting for a channel that Woke has returned. If it
	// returns false, the watcher stops until the next call of Woke.
	Needed func() bool

	mu      sync.Mutex
	woke    chan struct{} // nil while the watcher is stopped
	checked Instant
}

// Woke returns a channel that is closed after the next suspend.
func (w *WakeWatcher) Woke() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.woke == nil {
		w.woke, w.checked = make(chan struct{}), Now()
		time.AfterFunc(wakeCheckInterval, w.check)
	}
	return w.woke
}

func (w *WakeWatcher) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := Now()
	suspended := now.boot - w.checked.boot - now.monotonic.Sub(w.checked.monotonic)
	switch {
	case suspended >= minSuspend:
		close(w.woke)
		w.woke = nil
	case !w.Needed():
		w.woke = nil
	default:
		w.checked = now
		time.AfterFunc(wakeCheckInterval, w.check)
	}
}
