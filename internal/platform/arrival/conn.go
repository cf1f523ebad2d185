package arrival

import "net"

// Conn is the tracker's state for one connection. Input that was read from the connection is
// pending, which means that later requests wait for it. It counts as handled once the connection is
// read again or MarkHandled is called.
//
// A nil Conn stands for a connection that is not tracked: its methods do nothing and never wait.
type Conn struct {
	tracker *Tracker

	// The following fields are guarded by tracker.mu.
	source
	lastRead uint64 // ticket (arrival sequence number) of the input in the most recent read
	// The taken field counts the bytes read since readTicket was last cleared. markHandled compares
	// it with Options.Span.
	taken  int
	filled bool // the last read filled its buffer, so more input may be in the kernel
}

// Of returns the tracker's state for the connection c, or nil if c is not tracked. It looks through
// TLS and other wrappers to find the tracked socket.
func Of(c net.Conn) *Conn {
	for {
		switch inner := c.(type) {
		case interface{ tracked() *Conn }:
			return inner.tracked()
		case interface{ NetConn() net.Conn }:
			c = inner.NetConn()
		default:
			return nil
		}
	}
}

// change calls the given function with the tracker's mutex held, and then updates the tracker.
func (c *Conn) change(apply func()) {
	if c == nil {
		return
	}
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	apply()
	c.tracker.update(&c.source)
}

// MarkHandled declares that the input read so far no longer needs to delay other requests.
func (c *Conn) MarkHandled() { c.change(c.markHandled) }

// markHandled decides whether other requests can stop waiting for the input read so far. If so, it
// clears c.readTicket.
//
// They must keep waiting if the last read filled its buffer, because the rest of the same request
// may still be in the kernel. This exception ends after Options.Span bytes, so that a client cannot
// delay others forever.
func (c *Conn) markHandled() {
	if !c.filled || c.taken >= c.tracker.options.Span {
		c.readTicket, c.taken = 0, 0
	}
}

// CountTimeout records that a request from c gave up waiting for an earlier request at a later
// stage, after the tracker had let it pass. [Tracker.Cancelled] includes these waits.
func (c *Conn) CountTimeout() { c.change(func() { c.tracker.timeouts++ }) }

// Suspend stops the input of c from delaying other requests until Resume is called. It is meant for
// a connection that may not be read for a long time. Calls nest.
func (c *Conn) Suspend() { c.change(func() { c.suspended++ }) }

// Resume undoes one call of Suspend.
func (c *Conn) Resume() { c.change(func() { c.suspended-- }) }

// SetBusy records whether c is busy. A connection is busy while the server has paused reading it
// until its earlier requests finish. Other requests wait for the input of a busy connection only if
// its client has closed the connection.
func (c *Conn) SetBusy(busy bool) { c.change(func() { c.busy = busy }) }

// HungUp reports whether the client had half-closed the connection when the tracker last polled it.
func (c *Conn) HungUp() bool {
	if c == nil {
		return false
	}
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	return c.hungUp
}

// WaitAll waits until the server has handled all input that has arrived so far on any tracked
// connection, including c. It must not be called by the goroutine that reads c, or by one that
// holds a [Pin], because that goroutine would wait for itself.
func (c *Conn) WaitAll() {
	if c == nil {
		return
	}
	t := c.tracker
	t.mu.Lock()
	t.poll()
	done := t.await(t.last)
	t.mu.Unlock()
	if done != nil {
		<-done
	}
}

// WaitEarlier is like WaitAll, but may be called by the goroutine that reads c. If c has unhandled
// input, WaitEarlier waits only for input that arrived before c's, so two connections never wait
// for each other. The tracker must have been created with Options.Ordered.
//
// If WaitEarlier has to block, it calls beforeWait first.
func (c *Conn) WaitEarlier(beforeWait func()) {
	if c == nil {
		return
	}
	t := c.tracker
	t.mu.Lock()
	t.poll()
	horizon := t.last
	if own := c.oldest(); own != 0 {
		horizon = own - 1
	}
	done := t.await(horizon)
	t.mu.Unlock()
	if done != nil {
		beforeWait()
		<-done
	}
}

// Pin marks some input as unhandled, so that later requests keep waiting for it even after its
// connection has been read again. It is needed when one goroutine reads a request and another
// handles it. The methods of a nil Pin do nothing.
type Pin struct {
	tracker *Tracker
	entry   entry
}

// Pin returns a Pin that makes later requests wait for the data of the most recent read from c. The
// caller must call Release once it has handled that data.
func (c *Conn) Pin() *Pin {
	if c == nil {
		return nil
	}
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	return c.tracker.pin(c.lastRead)
}

func (t *Tracker) pin(ticket uint64) *Pin {
	p := &Pin{tracker: t}
	t.blockers.set(&p.entry, ticket)
	return p
}

// Copy returns a second Pin for the same input. Other requests wait for that input until both pins
// have been released.
func (p *Pin) Copy() *Pin {
	if p == nil {
		return nil
	}
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	return p.tracker.pin(p.entry.ticket)
}

// Active reports whether p still delays other requests. It returns false after Release, and after
// the pin has timed out; see [Patience].
func (p *Pin) Active() bool {
	if p == nil {
		return false
	}
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	return p.entry.position > 0
}

// Release ends the pin. It may be called more than once.
func (p *Pin) Release() {
	if p == nil {
		return
	}
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	p.tracker.blockers.set(&p.entry, 0)
	p.tracker.wake()
}
