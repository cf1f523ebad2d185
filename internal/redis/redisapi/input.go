package redisapi

import (
	"net"
	"sync/atomic"

	"holdfast/internal/platform/arrival"
)

// NewTracker returns a tracker for the listeners of a Server. Without one, a command can overtake
// an earlier command that the server has not read yet.
func NewTracker() *arrival.Tracker {
	// Span bounds how long one pipeline can delay other clients. Like Redis, read 16 KiB from a
	// client at a time.
	return arrival.NewTracker(arrival.Options{Span: 16 << 10, Ordered: true})
}

// input tells other connections whether this one has received commands that may change a held lock
// but have not yet queued for their latches. A command that acquires a lock waits until such
// commands have queued; see order.go.
//
// There is one exception. A command may be stuck behind an earlier command of its own connection,
// which is waiting for the store. Other connections do not wait for a stuck command, because every
// client that pipelines would then add the time of its commits to the latency of all other clients.
// They do wait for it if its client has closed the connection.
type input struct {
	conn     net.Conn      // nil in some tests
	arrivals *arrival.Conn // nil if the connection is not tracked

	caughtUp atomic.Bool  // catchUp has waited since the last read
	unqueued atomic.Int32 // jobs in the batch that have yet to queue, plus one if more input follows

	// starting counts the jobs that have started but have not yet queued for their latches.
	// whileBusy subtracts one more, so the count drops below zero once all those jobs have queued
	// and the connection is only waiting for them. The connection is then marked as busy.
	starting atomic.Int32
}

// expect must be called before batch runs. moreInput reports whether input that follows the batch
// has already been read.
func (i *input) expect(batch []*job, moreInput bool) {
	var unqueued int32
	if moreInput {
		unqueued++
	}
	for _, j := range batch {
		if j.needsLatch {
			unqueued++
		}
	}
	i.unqueued.Store(unqueued)
	if unqueued == 0 {
		i.arrivals.MarkHandled()
	}
}

// start must be called before j is started.
func (i *input) start(j *job) {
	if j.needsLatch {
		i.starting.Add(1)
	}
}

// markQueued must be called when j has queued for its latches or has finished. It is idempotent.
func (i *input) markQueued(j *job) {
	if !j.needsLatch {
		return
	}
	j.needsLatch = false
	if i.unqueued.Add(-1) == 0 {
		i.arrivals.MarkHandled()
	}
	i.started()
}

func (i *input) started() {
	if i.starting.Add(-1) < 0 {
		i.arrivals.SetBusy(true)
	}
}

// whileBusy calls wait, which must return once all started jobs have finished. The connection is
// marked as busy from the moment those jobs have queued for their latches until wait returns.
func (i *input) whileBusy(wait func()) {
	i.started()
	wait()
	i.starting.Add(1)
	i.arrivals.SetBusy(false)
}

// catchUp waits until the commands that arrived on other connections before this connection's last
// read have queued for their latches. If it has to block, it calls beforeWait first.
func (i *input) catchUp(beforeWait func()) {
	if !i.caughtUp.Load() {
		i.arrivals.WaitEarlier(beforeWait)
		i.caughtUp.Store(true)
	}
}
