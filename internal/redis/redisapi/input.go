package redisapi

import (
	"net"
	"sync/atomic"

	"holdfast/internal/platform/arrival"
)

// NewTracker returns a tracker that records the order in which input arrives on the listeners of a
// Server. Without a tracker, a command can overtake one that arrived earlier on another connection
// but has not been read yet.
func NewTracker() *arrival.Tracker {
	// Span is set to the 16 KiB that Redis reads from a client at a time. It bounds how much of one
	// client's pipeline other clients may have to wait for.
	return arrival.NewTracker(arrival.Options{Span: 16 << 10, Ordered: true})
}

// input lets other connections wait for the commands that this connection has received. A command
// that acquires a lock must not overtake an earlier command that may change a held lock, so it
// waits until the earlier command has queued for the latches of its keys; see order.go. input
// tracks whether this connection has any such commands that have not queued yet.
//
// There is one exception. A command may be stuck behind an earlier command of its own connection,
// which is waiting for the store. Other connections do not wait for a stuck command, because every
// client that pipelines would then add the time of its commits to the latency of all other clients.
// They do wait for a stuck command if its client has closed the connection.
type input struct {
	conn     net.Conn      // nil in some tests
	arrivals *arrival.Conn // nil if the connection is not tracked

	caughtUp atomic.Bool // catchUp has already run since the last read from the socket
	// unqueued counts the jobs of the current batch that have yet to queue for their latches, plus
	// one if more input has been read after the batch. Other connections stop waiting for this one
	// when the count reaches zero.
	unqueued atomic.Int32

	// starting counts the jobs that have started but have not yet queued for their latches. It is
	// used to detect when the connection is merely waiting for its running jobs: whileBusy
	// subtracts one for as long as it waits, so the count becomes negative once all started jobs
	// have queued. At that point the connection is marked as busy, and other connections stop
	// waiting for its remaining commands.
	starting atomic.Int32
}

// expect records how many jobs of batch other connections have to wait for. It must be called
// before batch runs. moreInput reports whether input that follows the batch has already been read.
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

// start counts j in i.starting if j has yet to queue for its latches. It must be called before j is
// started.
func (i *input) start(j *job) {
	if j.needsLatch {
		i.starting.Add(1)
	}
}

// markQueued records that other connections no longer have to wait for j. It must be called when j
// has queued for its latches or has finished. It is idempotent.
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

// whileBusy calls wait, which must block until all started jobs have finished. Once those jobs have
// queued for their latches, and until wait returns, the connection is marked as busy. Other
// connections do not wait for the commands of a busy connection; see [input].
func (i *input) whileBusy(wait func()) {
	i.started()
	wait()
	i.starting.Add(1)
	i.arrivals.SetBusy(false)
}

// catchUp keeps this connection's commands from overtaking earlier commands on other connections. A
// command counts as earlier if it arrived before this connection's last read. catchUp waits until
// all such commands have queued for their latches. If it has to block, it calls beforeWait first.
func (i *input) catchUp(beforeWait func()) {
	if !i.caughtUp.Load() {
		i.arrivals.WaitEarlier(beforeWait)
		i.caughtUp.Store(true)
	}
}
