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

	// sleepEvery keeps a polling connection from starving the others when GOMAXPROCS is 1. With a
	// single CPU, the Go scheduler checks other connections for input only while the polling
	// goroutine is blocked. Every 64th read therefore blocks instead of polling, which is about
	// once every 2 ms.
	sleepEvery = 64

	// maxMisses caps pollPolicy.misses, so that at most 64 reads in a row skip polling.
	maxMisses = 9
)

// lastActive identifies the connection that received data most recently.
var lastActive atomic.Pointer[pollPolicy]

// Listener wraps l so that reads busy-poll while a client is sending in quick succession. Polling
// avoids waking a sleeping CPU and goroutine, which takes about 50 µs on a virtual machine.
//
// A read polls for up to maxPoll, and only if the previous read on the same connection completed
// within maxPoll. Polling therefore costs at most maxPoll of CPU time per message, and nothing when
// messages are further apart. If maxPoll is not positive, Listener returns l.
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

	// The alone flag is true if no other connection received data between this connection's last
	// two reads. Reads are timed only while it is true. The aloneSince field is when the first
	// timed read ended after the flag became true, or zero if none has ended.
	alone      bool
	aloneSince time.Time

	fast      bool // the last timed read completed within maxPoll
	reads     int  // number of reads that were eligible for polling
	mustSleep bool // the current read blocks so that other connections are served
	polling   bool // the current read polls

	// Polling backs off when it keeps timing out. That happens if the sender needs the CPU on which
	// the reader is spinning. The sender then cannot send anything until the reader stops polling.
	misses int // unsuccessful polls minus successful ones, from 0 to maxMisses
	skip   int // number of upcoming reads that will not poll
}

// begin reports whether a read that starts at the given time should poll.
func (p *pollPolicy) begin(now time.Time) bool {
	if !p.fast || lastActive.Load() != p || p.aloneSince.IsZero() || now.Sub(p.aloneSince) < othersIdle {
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

// end records the duration of a read for which begin was called.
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
		// The poll timed out. Skip polling for the next (2^p.misses)/8 reads. The first two misses
		// may be due to chance, and for them the formula rounds down to zero.
		p.skip = 1 << p.misses >> 3
	}
	p.mustSleep, p.polling = false, false
	p.markActive()
	if p.alone && p.aloneSince.IsZero() {
		p.aloneSince = now
	}
}

// markActive records that a read on this connection has returned.
func (p *pollPolicy) markActive() {
	p.alone = lastActive.Load() == p
	if !p.alone {
		p.aloneSince = time.Time{}
		lastActive.Store(p)
	}
}
