package calls

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/wire"
)

// Lock requests that may wait are rejected first, and unlocks and renewals last.
func TestUnlocksAreRefusedLastUnderLoad(t *testing.T) {
	l := loadShedder{limit: 16}
	count := func(op wire.Op, wait time.Duration) (n int) {
		for l.tryAcquire(op, wait) {
			n++
		}
		return n
	}
	if n := count(wire.OpLock, time.Second); n != 12 {
		t.Errorf("%d wait", n)
	}
	if n := count(wire.OpLock, 0); n != 2 {
		t.Errorf("%d lock", n)
	}
	if l.tryAcquire(wire.OpCheck, 0) {
		t.Error("another check was accepted")
	}
	if n := count(wire.OpExtend, 0) + count(wire.OpUnlock, 0); n != 2 {
		t.Errorf("%d extend or unlock", n)
	}
	for range 16 {
		l.release()
	}
	if l.inFlight.Load() != 0 || !l.tryAcquire(wire.OpLock, time.Second) {
		t.Errorf("%d calls are left", l.inFlight.Load())
	}
}

// Unlocks are accepted no matter how many other calls are being rejected at the same time.
func TestRefusedCallsDoNotCountAsLoad(t *testing.T) {
	l := loadShedder{limit: 8}
	for l.tryAcquire(wire.OpLock, time.Second) {
	}
	var done atomic.Bool
	var clients sync.WaitGroup
	for range 64 {
		clients.Go(func() {
			for !done.Load() {
				if l.tryAcquire(wire.OpLock, time.Second) {
					t.Error("a lock was accepted")
					return
				}
			}
		})
	}
	for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); {
		if !l.tryAcquire(wire.OpUnlock, 0) {
			t.Error("an unlock was refused")
			break
		}
		l.release()
	}
	done.Store(true)
	clients.Wait()
}
