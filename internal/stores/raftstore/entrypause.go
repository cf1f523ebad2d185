package raftstore

import (
	"sync/atomic"
	"time"
)

const (
	// slowWrite is the write latency at or above which a log entry pauses to collect more commands
	// (see entryPause). The pause lasts half as long as a write, so on a faster disk it would end
	// before the clients' next requests arrive.
	slowWrite = time.Millisecond

	// stalledWrite limits how long a new log entry is held back, on a slow disk, while the previous
	// entry is still being written.
	stalledWrite = 100 * time.Millisecond

	// maxPause limits the wait for clients, even after a very slow write.
	maxPause = 20 * time.Millisecond

	// maxMisses limits the backoff after pauses that collected too few commands. After such a
	// pause, the next 2^misses entries are written without pausing, so at most 64 entries.
	maxMisses = 6
)

// entryPause delays the next log entry briefly, so that clients that have just received a response
// can get their next request into it. Without the pause, clients on a slow disk split into two
// groups that alternate, and every request waits for two writes. Pauses that collect too few
// commands cause an exponential backoff.
//
// The zero value is ready for use. Only recordWrite may be called concurrently with other methods.
type entryPause struct {
	lastWrite atomic.Int64 // latency of the previous entry, in nanoseconds

	// expected is the number of commands that the current entry waits for. It assumes that every
	// client of the previous entry sends another command.
	expected int
	timeout  *time.Timer
	initial  int // number of commands when the pause started

	misses int // backoff exponent: a failed pause adds 1, a successful one subtracts 1
	skip   int // number of upcoming entries that will not pause
}

// recordWrite records the time from the creation of an entry to the completion of its proposals.
func (p *entryPause) recordWrite(took time.Duration) { p.lastWrite.Store(int64(took)) }

// slow reports whether the disk is so slow that entries should pause to collect more commands. If
// it is, the caller should not start the next entry until the previous one has completed.
func (p *entryPause) slow() bool { return time.Duration(p.lastWrite.Load()) >= slowWrite }

// begin starts a new entry. The expected argument is the number of commands that the entry should
// wait for.
func (p *entryPause) begin(expected int) {
	if p.timeout != nil { // the previous entry filled up during its pause
		p.end(p.expected)
	}
	p.expected = expected
}

// next waits for another proposal for an entry that already has count commands. It returns nil when
// the entry should be written.
func (p *entryPause) next(queue <-chan *proposal, count int) *proposal {
	if p.timeout == nil {
		if count >= p.expected || !p.slow() {
			return nil
		}
		if p.skip > 0 {
			p.skip--
			return nil
		}
		p.timeout, p.initial = time.NewTimer(min(time.Duration(p.lastWrite.Load())/2, maxPause)), count
	}
	if count < p.expected {
		select {
		case command := <-queue:
			return command
		case <-p.timeout.C:
		}
	}
	p.end(count)
	return nil
}

// end finishes a pause and updates the backoff. count is the number of commands that the entry has
// now. The pause counts as successful if at least half of the commands that it was waiting for have
// arrived.
func (p *entryPause) end(count int) {
	p.timeout.Stop()
	p.timeout = nil
	if count-p.initial >= (p.expected-p.initial+1)/2 {
		p.misses = max(0, p.misses-1)
	} else {
		p.misses = min(p.misses+1, maxMisses)
		p.skip = 1 << p.misses
	}
}
