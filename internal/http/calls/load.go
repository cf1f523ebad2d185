package calls

import (
	"sync/atomic"
	"time"

	"holdfast/internal/wire"
)

// loadShedder counts the calls in flight, including waiting lock requests, and rejects calls under
// overload. It sheds the slowest calls first, and the calls that keep or free locks last:
//
//   - lock requests with a wait at 75% of the limit;
//   - other lock requests and checks at 87.5%;
//   - unlocks and extensions at 100%.
type loadShedder struct {
	limit    int64 // zero means no limit
	inFlight atomic.Int64
}

// tryAcquire takes an in-flight slot for a call, and reports whether one was available. If so, the
// caller must call release when the call completes.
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
			return false // a rejected call never occupies a slot, even briefly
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
