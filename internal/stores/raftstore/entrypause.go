package raftstore

import (
	"sync/atomic"
	"time"
)

const (
	// A disk counts as slow if a write takes at least slowWrite. Every log entry may then pause to
	// collect more commands; see entryPause. On a faster disk, a pause is worthwhile only after a
	// large entry.
	slowWrite = time.Millisecond

	// stalledWrite is the longest time that a new log entry waits for the previous entry's write to
	// finish. Entries wait for this reason only on a slow disk.
	stalledWrite = 100 * time.Millisecond

	// maxPause is the longest time that an entry pauses to collect commands, even after a very slow
	// write.
	maxPause = 20 * time.Millisecond

	// maxMisses caps entryPause.misses. After a pause that collected too few commands, the next
	// 2^misses entries do not pause. The cap limits that backoff to 64 entries.
	maxMisses = 6
)

// entryPause delays a log entry briefly, so that more commands share its disk write. A pause lasts
// at most half as long as the previous write.
//
// A client that has just received a response usually sends its next request immediately. Without a
// pause, that request just misses the next entry, and must wait for two writes instead of one. The
// clients end up in two groups that take turns. The pause lets all of them share one entry.
//
// On a fast disk, the pause mainly collects requests that have already arrived on other
// connections. The Go scheduler usually looks for network input only when it has no goroutine to
// run, so yielding the processor is not enough to get those requests read.
//
// If a pause collects too few commands, the following entries skip the pause, with exponential
// backoff.
//
// The zero value is ready for use. Only recordWrite may be called concurrently with other methods.
type entryPause struct {
	lastWrite atomic.Int64 // latency of the previous entry, in nanoseconds

	// The expected field is the number of commands that the current entry waits for. It is based
	// on the assumption that every client of the previous entry sends another command.
	expected int
	timeout  *time.Timer
	initial  int // number of commands when the pause started

	// misses is the exponent of the backoff. It grows by 1 after a pause that collected too few
	// commands, and shrinks by 1 after a successful pause.
	misses int
	skip   int // number of upcoming entries that will not pause
}

// recordWrite records the time from the creation of an entry to the completion of its proposals.
func (p *entryPause) recordWrite(took time.Duration) { p.lastWrite.Store(int64(took)) }

// slow reports whether the disk is so slow that entries should pause to collect more commands. If
// it is, the caller should not start the next entry until the previous one has completed.
func (p *entryPause) slow() bool { return time.Duration(p.lastWrite.Load()) >= slowWrite }

// begin starts a new entry. The expected argument is the number of commands that are likely to
// arrive soon, or zero if the entry should not pause.
func (p *entryPause) begin(expected int) {
	if p.timeout != nil { // the previous entry filled up during its pause
		p.end(p.expected)
	}
	p.expected = expected
	if !p.slow() {
		// Another write is cheap on a fast disk, so do not wait for the slowest clients.
		p.expected = expected * 3 / 4
	}
}

// next waits for another proposal to add to the current entry. The count argument is the number of
// commands that the entry already has. A nil result means that the entry should be written.
func (p *entryPause) next(queue <-chan *proposal, count int) *proposal {
	if p.timeout == nil {
		if count >= p.expected {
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

// end finishes a pause and updates the backoff. The count argument is the number of commands now in
// the entry. The pause was successful if at least half of the awaited commands arrived during it.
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
