package arrival

import (
	"container/heap"
	"sync"
	"time"
)

const (
	// Patience is the longest time that a request waits for earlier input. It is counted in ticks
	// of a timer instead of elapsed time, so a stall of the whole process uses up only one tick.
	Patience = patienceTicks * tickInterval

	patienceTicks = 30
	tickInterval  = 100 * time.Millisecond
)

// Options configure a [Tracker].
type Options struct {
	// Span is the number of bytes that one ticket covers at most, so that a client that sends
	// continuously cannot delay others forever. It must be at least the size of the largest request
	// that others have to wait for.
	Span int

	// Ordered makes the tracker issue tickets in the order in which the input arrived, as
	// [Conn.WaitEarlier] requires. It costs up to two more system calls per read.
	Ordered bool
}

// Tracker tracks the input of the connections of some listeners. It is safe for concurrent use.
type Tracker struct {
	options Options

	mu       sync.Mutex // also guards the state of every source
	poller   poller
	sources  map[int]*source // by file descriptor
	last     uint64          // the newest ticket
	blockers queue           // the tickets that delay waiters
	waiters  queue           // ordered by the newest ticket that each one waits for
	ticks    int
	ticking  bool

	cancelled int
}

// NewTracker returns a tracker without listeners. It needs no Close: it holds system resources only
// while one of its listeners or connections is open.
func NewTracker(options Options) *Tracker {
	return &Tracker{options: options, sources: map[int]*source{}}
}

// Waiting returns the number of requests that are waiting for earlier input.
func (t *Tracker) Waiting() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.waiters)
}

// Cancelled returns the number of tickets that were cancelled after Patience.
func (t *Tracker) Cancelled() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cancelled
}

// source is a socket that receives input: a connection or a listener. A ticket of zero means none.
type source struct {
	fd           int
	listen       bool
	unreadTicket uint64 // for input that is still in the kernel
	readTicket   uint64 // for input that has been read and is still pending

	suspended int  // see [Conn.Suspend]
	busy      bool // see [Conn.SetBusy]
	hungUp    bool // the client has closed its sending side
	ended     bool // the socket is closed, or has reached the end of its input

	entry entry // in Tracker.blockers
}

// oldest returns the older of the two tickets of s, or zero if it has none. readTicket is never
// newer than unreadTicket.
func (s *source) oldest() uint64 {
	if s.readTicket != 0 {
		return s.readTicket
	}
	return s.unreadTicket
}

// The following methods require that the caller holds t.mu.

func (t *Tracker) newTicket() uint64 {
	t.last++
	return t.last
}

// add starts to track a socket.
func (t *Tracker) add(s *source) error {
	if err := t.poller.add(s.fd); err != nil {
		return err
	}
	s.entry.source = s
	t.sources[s.fd] = s
	t.update(s)
	return nil
}

// remove stops tracking a socket, which must still be open. It may be called more than once.
func (t *Tracker) remove(s *source) {
	s.ended = true
	t.update(s)
	if t.sources[s.fd] != s {
		return
	}
	delete(t.sources, s.fd)
	if len(t.sources) == 0 {
		t.poller.close()
	}
}

// poll issues tickets for the input that has reached the kernel since the last poll, in the order
// of its arrival.
func (t *Tracker) poll() {
	t.poller.poll(func(fd int, hungUp bool) {
		s := t.sources[fd]
		if s == nil {
			return
		}
		s.hungUp = s.hungUp || hungUp
		if s.unreadTicket == 0 && (!hungUp || s.listen || hasInput(fd)) {
			s.unreadTicket = t.newTicket()
		}
		t.update(s)
	})
}

// hold moves the ticket of s from unreadTicket to readTicket, or issues a ticket if s has none. It
// must be called before input is read from the kernel. Otherwise there would be a moment at which
// neither the kernel nor the tracker knows of that input.
func (t *Tracker) hold(s *source) {
	if t.options.Ordered && s.oldest() == 0 {
		t.poll()
	}
	s.readTicket, s.unreadTicket = s.oldest(), 0
	if s.readTicket == 0 {
		s.readTicket = t.newTicket()
	}
	t.update(s)
}

// release gives up s.readTicket.
func (t *Tracker) release(s *source) {
	s.readTicket = 0
	t.update(s)
}

// update must be called after each change to s.
func (t *Tracker) update(s *source) {
	ticket := s.oldest()
	if s.ended || s.suspended > 0 || s.busy && !s.hungUp {
		ticket = 0
	}
	t.blockers.set(&s.entry, ticket)
	t.wake()
}

// isBlocked reports whether any pending input has a ticket less than or equal to horizon.
func (t *Tracker) isBlocked(horizon uint64) bool {
	return len(t.blockers) > 0 && t.blockers[0].ticket <= horizon
}

// wake ends the waits that nothing blocks any longer.
func (t *Tracker) wake() {
	for len(t.waiters) > 0 && !t.isBlocked(t.waiters[0].ticket) {
		close(heap.Pop(&t.waiters).(*entry).done)
	}
}

// await returns a channel that is closed when all input with a ticket up to horizon has been
// handled. It returns nil if no such input is pending.
func (t *Tracker) await(horizon uint64) <-chan struct{} {
	if !t.isBlocked(horizon) {
		return nil
	}
	waiter := &entry{done: make(chan struct{}), since: t.ticks}
	t.waiters.set(waiter, horizon)
	if !t.ticking {
		t.ticking = true
		time.AfterFunc(tickInterval, t.tick)
	}
	return waiter.done
}

// tick cancels the tickets that have delayed a waiter for Patience. It locks t.mu itself.
func (t *Tracker) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ticks++
	var horizon uint64
	for _, waiter := range t.waiters {
		if t.ticks-waiter.since > patienceTicks {
			horizon = max(horizon, waiter.ticket)
		}
	}
	for t.isBlocked(horizon) {
		t.cancelled++
		cancelled := heap.Pop(&t.blockers).(*entry)
		if s := cancelled.source; s != nil {
			s.readTicket, s.unreadTicket = 0, 0
		}
	}
	t.wake()
	t.ticking = len(t.waiters) > 0
	if t.ticking {
		time.AfterFunc(tickInterval, t.tick)
	}
}
