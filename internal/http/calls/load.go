package calls

import (
	"sync/atomic"
	"time"

	"holdfast/internal/wire"
)

// load counts the calls in flight, including locks that wait. Near the limit it first refuses the calls that would take longest,
// and last those that free resources: locks with a wait from three quarters of the limit on, other locks and checks from seven
// eighths, unlocks and extensions only at the limit.
type loadShedder struct {
	limit    int64 // zero for none
	inFlight atomic.Int64
}

// begin counts a call if there is room for it, and reports whether there is. If so, end must be called after it.
func (l *loadShedder) tryAcquire(op wire.Op, wait time.Duration) bool {
	if l.limit == 0 {
		return true
	}
	room := l.limit
	switch {
	case op == wire.OpLock && wait > 0:
		room -= room / 4
	case op == wire.OpLock, op == wire.OpCheck:
		room -= room / 8
	}
	for {
		now := l.inFlight.Load()
		if now >= room {
			return false // refused calls never count, not even for a moment
		}
		if l.inFlight.CompareAndSwap(now, now+1) {
			return true
		}
	}
}

func (l *loadShedder) release() {
	if l.limit != 0 {
		l.inFlight.Add(-1)
	}
}
