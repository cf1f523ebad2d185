package calls

import (
	"sync/atomic"
	"time"

	"holdfast/internal/wire"
)

// loadShedder counts the calls in flight, including waiting lock requests, and rejects calls under
// overload. It rejects the slowest calls first, and renewals and unlocks last. Each kind of call is
// rejected once the count reaches this share of the limit:
//
//   - 75% for lock requests with a wait;
//   - 87.5% for other lock requests and checks;
//   - 100% for unlocks and renewals.
type loadShedder struct {
	limit    int64 // zero means no limit
	inFlight atomic.Int64
}

// tryAcquire takes an in-flight slot for a call, and reports whether one was available. If it
// returns true, the caller must call l.release when the call completes.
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
			// Check the count before incrementing it. If a rejected call raised the count even
			// briefly, it could cause a concurrent unlock to be rejected too.
			return false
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
