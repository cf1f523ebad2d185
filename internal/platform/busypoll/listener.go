// Package busypoll makes reads on a busy connection spin briefly instead of sleeping, because
// waking a thread often takes longer than serving a lock request.
package busypoll

import (
	"net"
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// othersIdle is how long a connection must have been the only active one before it polls. When
	// several are active, the CPU has better things to do than spin.
	othersIdle = 5 * time.Millisecond

	// sleepEvery keeps a polling connection from starving the others when GOMAXPROCS is 1. The Go
	// scheduler then checks other connections for input only while the polling goroutine is
	// blocked, so every 64th read blocks instead of polling. That is about once every 2 ms.
	sleepEvery = 64

	// maxMisses caps pollPolicy.misses, so that at most 64 reads in a row skip polling.
	maxMisses = 9
)

// lastActive identifies the connection that most recently received data, by its pollPolicy. Its
// since field is the time from which no other connection has received any, in nanoseconds since the
// process started.
var lastActive struct {
	policy atomic.Pointer[pollPolicy]
	since  atomic.Int64
}

var start = time.Now()

// Listener wraps l so that a read busy-polls for up to maxPoll if the previous read on that
// connection completed within maxPoll. This avoids waking a sleeping CPU and goroutine, which takes
// about 50 µs on a virtual machine. Polling costs at most maxPoll of CPU time per message, and
// nothing when messages are further apart. If maxPoll is not positive, Listener returns l.
func Listener(l net.Listener, maxPoll time.Duration) net.Listener {
	if maxPoll <= 0 {
		return l
	}
	return pollingListener{l, maxPoll}
}

type pollingListener struct {
	net.Listener
	maxPoll time.Duration
}

func (l pollingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newPollingConn(c, l.maxPoll), nil
}

// pollPolicy decides, for each read on one connection, whether to busy-poll or to block.
type pollPolicy struct {
	maxPoll time.Duration

	fast      bool // the last read completed within maxPoll
	reads     int  // number of reads that were eligible for polling
	mustSleep bool // the current read blocks so that other connections are served
	polling   bool // the current read polls

	// Polling backs off when it keeps timing out. That happens if the sender needs the CPU on which
	// the reader is spinning, so that data arrives only while the reader sleeps.
	misses int // unsuccessful polls minus successful ones, from 0 to maxMisses
	skip   int // number of upcoming reads that will not poll
}

// begin reports whether a read that starts at now should poll.
func (p *pollPolicy) begin(now time.Time) bool {
	if !p.fast || lastActive.policy.Load() != p || now.Sub(start)-time.Duration(lastActive.since.Load()) < othersIdle {
		return false
	}
	if p.skip > 0 {
		p.skip--
		return false
	}
	p.reads++
	p.mustSleep = p.reads%sleepEvery == 0 && runtime.GOMAXPROCS(0) == 1
	p.polling = !p.mustSleep
	return p.polling
}

func (p *pollPolicy) end(began, now time.Time) {
	// A read that was forced to block (see sleepEvery) is slow regardless of how fast the client
	// sends, so its duration is ignored.
	if !p.mustSleep {
		p.fast = now.Sub(began) < p.maxPoll
	}
	switch {
	case p.polling && p.fast:
		// The poll succeeded, but do not reset p.misses to zero. One success does not prove that
		// polling helps, because the data may have arrived before the poll began.
		p.misses = max(0, p.misses-1)
	case p.polling:
		p.misses = min(p.misses+1, maxMisses)
		// The poll timed out. Skip polling for the next 2^misses / 8 reads. That rounds down to
		// zero for the first two misses, which may be due to chance.
		p.skip = 1 << p.misses >> 3
	}
	p.mustSleep, p.polling = false, false
	if lastActive.policy.Load() != p {
		lastActive.policy.Store(p)
		lastActive.since.Store(int64(now.Sub(start)))
	}
}
