package redisapi

import (
	"net"
	"sync/atomic"

	"holdfast/internal/platform/arrival"
)

// NewTracker returns a tracker for the listeners of a Server. Without one, a command can overtake
// an earlier command that the server has not read yet.
func NewTracker() *arrival.Tracker {
	// A long pipeline delays other clients for one span. Redis reads 16 KiB of a client at a time.
	return arrival.NewTracker(arrival.Options{Span: 16 << 10, Ordered: true})
}

// input tells other connections whether this one has received commands that may change a held lock
// and have not taken their turns yet. Commands that take a lock wait for those; see order.go.
//
// They do not wait for a command that is queued behind another command of its connection which
// waits for the store, unless its client has closed the connection. Otherwise each client that
// pipelines would add its commits to the latency of all others.
type input struct {
	conn     net.Conn      // nil in some tests
	arrivals *arrival.Conn // nil if the connection is not tracked

	caughtUp atomic.Bool  // catchUp has waited since the last read
	unplaced atomic.Int32 // the jobs of the batch that still need a turn, plus one if more input follows

	// starting counts the jobs that were started and still need a turn, minus one while the reader
	// is in whileBusy.
	starting atomic.Int32
}

// expect must be called before a batch runs. more says that further input has been read already.
func (i *input) expect(batch []*job, more bool) {
	var unplaced int32
	if more {
		unplaced++
	}
	for _, j := range batch {
		if j.needsTurn {
			unplaced++
		}
	}
	i.unplaced.Store(unplaced)
	if unplaced == 0 {
		i.arrivals.Settle()
	}
}

// start must be called before a job is started.
func (i *input) start(j *job) {
	if j.needsTurn {
		i.starting.Add(1)
	}
}

// placed must be called when a job has taken its turn or has ended. It may be called repeatedly.
func (i *input) placed(j *job) {
	if !j.needsTurn {
		return
	}
	j.needsTurn = false
	if i.unplaced.Add(-1) == 0 {
		i.arrivals.Settle()
	}
	i.started()
}

func (i *input) started() {
	if i.starting.Add(-1) < 0 {
		i.arrivals.SetBusy(true)
	}
}

// whileBusy calls wait, which returns when all started jobs have ended. The connection is busy from
// the moment at which these jobs have their turns.
func (i *input) whileBusy(wait func()) {
	i.started()
	wait()
	i.starting.Add(1)
	i.arrivals.SetBusy(false)
}

// catchUp waits until the commands that arrived on other connections before the last read have taken
// their turns. It calls beforeWait first if it has to wait.
func (i *input) catchUp(beforeWait func()) {
	if !i.caughtUp.Load() {
		i.arrivals.WaitEarlier(beforeWait)
		i.caughtUp.Store(true)
	}
}
