package arrival

import (
	"container/heap"
	"runtime"
	"sync"
	"time"
)

const (
	// Patience is the longest time that a request waits for input that reached the server before
	// it. The tracker measures this time by counting the ticks of a timer instead of reading the
	// clock. A stall of the whole process then counts as only one tick, and does not make the wait
	// time out.
	//
	// A request waits this long only while the server is working through a backlog of earlier
	// input. Otherwise stuckPatience applies.
	Patience = 3 * time.Second

	// stuckPatience is how long a request waits while none of the earlier input is being handled,
	// as when a client stops in the middle of a request. It is less than half of the default TTL of
	// one second, so that such a client cannot make other owners miss their renewals.
	stuckPatience = 300 * time.Millisecond

	tickInterval = 25 * time.Millisecond
)

// Options configure a [Tracker].
type Options struct {
	// Span keeps a client that sends continuously from delaying other requests forever. Each
	// connection with unhandled input has a ticket, which is its place in the arrival order. It
	// loses that ticket once the server has read Span bytes from it. Span must be at least the size
	// of the largest request that others have to wait for.
	Span int

	// Ordered makes the tracker issue tickets in the order in which the input arrived, as
	// [Conn.WaitEarlier] requires. It costs up to three more system calls per read.
	Ordered bool
}

// Tracker tracks the input of the connections of some listeners. It is safe for concurrent use.
type Tracker struct {
	options Options

	mu       sync.Mutex // also guards the state of every source
	poller   poller
	sources  map[int]*source // by file descriptor
	last     uint64          // the newest ticket
	blockers queue           // sockets and pins with unhandled input, earliest arrival first
	waiters  queue           // waiting requests, ordered by the newest ticket that each one waits for

	ticking    bool
	spent      time.Duration // the patience that all ticks so far have used up
	progressed bool          // since the last tick, input that the oldest waiter waits for has been handled

	timeouts int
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

// Cancelled returns the number of waits that ended because the tracker gave up on earlier input;
// see [Patience].
func (t *Tracker) Cancelled() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.timeouts
}

// source is a socket that receives input: a connection or a listener. Its tickets are sequence
// numbers that record when its unhandled input arrived. A ticket is zero if there is no such input.
type source struct {
	fd           int
	listen       bool
	unreadTicket uint64 // ticket of the input that is still in the kernel
	readTicket   uint64 // ticket of the input that has been read but not yet handled

	suspended int  // number of [Conn.Suspend] calls that Resume has not yet undone
	busy      bool // the value last passed to [Conn.SetBusy]
	hungUp    bool // the client has closed its sending side
	ended     bool // the socket is closed, or has reached the end of its input

	entry entry // this source's element in the Tracker.blockers queue
}

// oldest returns the ticket of the oldest unhandled input of s, or zero if there is none. Input
// that has already been read is never newer than input that is still in the kernel.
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

// poll asks the kernel which sockets have received input since the last poll, and gives them
// tickets (sequence numbers) in the order in which that input arrived.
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

// hold records that input is about to be read from s, so that other requests keep waiting for that
// input after it has left the kernel. It moves the input's ticket from s.unreadTicket to
// s.readTicket, or issues a new ticket if s has none.
//
// It must be called before the read, which removes the input from the kernel. A call after the read
// would leave a moment in which the input is not tracked at all.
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

// forgetConsumed must be called after each read that returned input from s. It makes sure that the
// next input of s does not inherit the place of the input that was just read, which would let it
// overtake earlier input on other sockets.
//
// Input that arrives between hold and the read can leave such a place in two ways. Its event may
// still be queued in the kernel, and a poll discards that event now that the socket is empty. Or a
// concurrent poll may have issued a ticket for it.
func (t *Tracker) forgetConsumed(s *source) {
	if !t.options.Ordered {
		return
	}
	t.poll()
	if s.unreadTicket != 0 && !hasInput(s.fd) {
		s.unreadTicket = 0
		t.update(s)
	}
}

// release records that the input already read from s has been handled, so that other requests stop
// waiting for it.
func (t *Tracker) release(s *source) {
	s.readTicket = 0
	t.update(s)
}

// update recomputes whether the input of s delays other requests, and wakes the requests that no
// longer have to wait. It must be called after each change to s.
func (t *Tracker) update(s *source) {
	ticket := s.oldest()
	awaited := s.entry.position > 0 && len(t.waiters) > 0 && s.entry.ticket <= t.waiters[0].ticket
	if awaited && ticket != s.entry.ticket {
		t.progressed = true
	}
	if s.ended || s.suspended > 0 || s.busy && !s.hungUp {
		ticket = 0
	}
	t.blockers.set(&s.entry, ticket)
	t.wake()
}

// isBlocked reports whether a waiting request still has to wait. Input is numbered with tickets in
// the order of its arrival, and the horizon argument is the highest ticket that the request waits
// for.
func (t *Tracker) isBlocked(horizon uint64) bool {
	return len(t.blockers) > 0 && t.blockers[0].ticket <= horizon
}

// wake wakes each waiting request for which all earlier input has now been handled.
func (t *Tracker) wake() {
	for len(t.waiters) > 0 && !t.isBlocked(t.waiters[0].ticket) {
		close(heap.Pop(&t.waiters).(*entry).done)
	}
}

// await returns a channel that is closed once all input up to a given point has been handled. Input
// is numbered with tickets in the order of its arrival, and the horizon argument is the highest
// ticket to wait for. If there is nothing to wait for, await returns nil.
func (t *Tracker) await(horizon uint64) <-chan struct{} {
	if !t.isBlocked(horizon) {
		return nil
	}
	waiter := &entry{done: make(chan struct{}), since: t.spent}
	t.waiters.set(waiter, horizon)
	if !t.ticking {
		t.ticking = true
		time.AfterFunc(tickInterval, t.tick)
	}
	return waiter.done
}

// tick enforces the timeout [Patience]. It runs periodically while requests are waiting. If a
// request has waited longer than the timeout, tick treats the input that it is waiting for as
// handled. Unlike the methods above, tick locks t.mu itself.
func (t *Tracker) tick() {
	// A timer's goroutine runs ahead of the goroutines that are waiting for a CPU. Give them their
	// turn first, so that their input does not appear to be stuck.
	runtime.Gosched()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.progressed {
		t.spent += tickInterval
	} else {
		t.spent += tickInterval * (Patience / stuckPatience)
	}
	t.progressed = false
	var horizon uint64
	for _, waiter := range t.waiters {
		if t.spent-waiter.since > Patience {
			horizon = max(horizon, waiter.ticket)
		}
	}
	for t.isBlocked(horizon) {
		cancelled := heap.Pop(&t.blockers).(*entry)
		if s := cancelled.source; s != nil {
			s.readTicket, s.unreadTicket = 0, 0
		}
	}
	waiting := len(t.waiters)
	t.wake()
	t.timeouts += waiting - len(t.waiters)
	t.ticking = len(t.waiters) > 0
	if t.ticking {
		time.AfterFunc(tickInterval, t.tick)
	}
}
