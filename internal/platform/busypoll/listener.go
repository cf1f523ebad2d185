// Package busypoll keeps the reader of a busy connection awake: it often costs more time to wake up a thread than to answer a
// request for a lock.
package busypoll

import (
	"net"
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// othersIdle is the time after which a connection counts as idle. A connection polls only while all others are idle:
	// otherwise the processor has work to do anyway.
	othersIdle = 5 * time.Millisecond

	// With one processor, one in sleepEvery reads sleeps: only then does Go's scheduler check the other connections. That
	// many reads take some 2 ms.
	sleepEvery = 64

	// maxFutile limits pollPolicy.futile, and so the number of reads between two attempts to poll to 64.
	maxMisses = 9
)

// lastActive has the connection that received data last, and the time since which it is the only one, in ns since start.
var lastActive struct {
	policy atomic.Pointer[pollPolicy]
	since  atomic.Int64
}

var start = time.Now()

// Listener returns a listener whose connections busy-poll for up to maxPoll in a read, if the previous read got its data
// within that time. To wake a sleeping processor, and then the goroutine, takes some 50 µs on a virtual machine. So a message
// costs at most maxPoll of processor time, and nothing where messages are further apart.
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

// pollPolicy decides which reads of a connection poll.
type pollPolicy struct {
	maxPoll time.Duration

	fast      bool // the last read got its data within maxPoll
	reads     int  // that could have polled
	mustSleep bool // the current read sleeps for the sake of other connections
	polling   bool // the current read polls

	// Polling is futile if the sender needs the processor that the reader keeps busy: data then arrives only while the
	// reader sleeps.
	misses int // the number of futile polls minus that of useful ones; from 0 to maxFutile
	skip   int // the number of next reads that do not poll, after futile polls
}

// begin reports whether the read that begins now polls.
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
	if !p.mustSleep { // otherwise it took as long as the processor takes to wake up
		p.fast = now.Sub(began) < p.maxPoll
	}
	switch {
	case p.polling && p.fast:
		p.misses = max(0, p.misses-1) // not 0 at once: the data may have been there before
	case p.polling:
		p.misses = min(p.misses+1, maxMisses)
		p.skip = 1 << p.misses >> 3 // none for the first two, which may be chance
	}
	p.mustSleep, p.polling = false, false
	if lastActive.policy.Load() != p {
		lastActive.policy.Store(p)
		lastActive.since.Store(int64(now.Sub(start)))
	}
}
