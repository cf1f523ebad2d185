package raftstore

import (
	"sync/atomic"
	"time"
)

const (
	// slowWrite is the shortest write after which the next entry waits. On a faster disk, clients send their next request too late.
	slowWrite = time.Millisecond

	// stalledWrite is the time after which a disk counts as stalled: the next entry then does not wait for the last one.
	stalledWrite = 100 * time.Millisecond

	// maxPause is the longest wait for clients, even if a disk has stalled.
	maxPause = 20 * time.Millisecond

	// maxFutile limits entryPause.futile, and so the entries between two attempts to wait to 64.
	maxMisses = 6
)

// entryPause lets the next entry wait for the clients that were just answered. Otherwise they miss that entry, and on a slow disk
// two groups of clients take turns: each also waits for the write of the other group. The zero value is ready for use. Only wrote
// may be called concurrently.
type entryPause struct {
	lastWrite atomic.Int64 // how long the last entry took, in ns

	expected int // the number of commands if all clients that were answered send their next request at once
	timeout  *time.Timer
	initial  int // the number of commands when the wait began

	misses int // the number of futile waits minus that of useful ones; from 0 to maxFutile
	skip   int // the number of next entries that do not wait, after futile waits
}

// wrote records how long an entry took, from its beginning to the answers.
func (p *entryPause) recordWrite(took time.Duration) { p.lastWrite.Store(int64(took)) }

// slow reports whether the next entry may wait. If so, it should not begin before the last one is answered.
func (p *entryPause) slow() bool { return time.Duration(p.lastWrite.Load()) >= slowWrite }

func (p *entryPause) begin(expected int) {
	if p.timeout != nil { // the last entry was full before the end of its wait
		p.end(p.expected)
	}
	p.expected = expected
}

// next waits for another command for an entry that has some already. It returns nil if the entry should be written.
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

// end ends a wait. The wait was useful if at least half of the expected commands have arrived.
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
