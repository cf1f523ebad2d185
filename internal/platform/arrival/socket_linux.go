package arrival

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// socket is a TCP connection that reports its reads and its blocked writes to a tracker.
type socket struct {
	*net.TCPConn
	raw              syscall.RawConn
	state            Conn
	reading, writing transfer
}

// transfer holds the arguments and results of a read or write. syscall.RawConn takes a callback,
// and a closure over local variables would be allocated on every call. With the values in fields,
// the callback is allocated only once.
type transfer struct {
	mu      sync.Mutex
	attempt func(fd uintptr) (done bool)
	buffer  []byte
	n       int
	err     error
}

// newSocket starts tracking c. The connection may already have received input while it was in the
// accept queue. The ticket argument is the place of that input in the arrival order.
func newSocket(t *Tracker, c *net.TCPConn, ticket uint64) (*socket, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &socket{TCPConn: c, raw: raw, state: Conn{tracker: t, source: source{unreadTicket: ticket}}}
	s.reading.attempt, s.writing.attempt = s.tryRead, s.tryWrite
	return s, t.register(raw, &s.state.source)
}

func (s *socket) tracked() *Conn { return &s.state }

// Read marks the input of earlier reads as handled, and then reads like a net.TCPConn.
func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	r := &s.reading
	r.mu.Lock()
	defer r.mu.Unlock()
	r.buffer, r.n, r.err = p, 0, nil
	err := s.raw.Read(r.attempt)
	r.buffer = nil
	switch {
	case err != nil:
		return 0, s.opError("read", err)
	case r.err != nil:
		return 0, s.opError("read", os.NewSyscallError("read", r.err))
	case r.n == 0:
		return 0, io.EOF
	}
	return r.n, nil
}

func (s *socket) tryRead(fd uintptr) (done bool) {
	c, t, r := &s.state, s.state.tracker, &s.reading
	first := r.err == nil
	t.mu.Lock()
	c.markHandled()
	if first && t.options.Ordered && c.oldest() == 0 {
		// The first attempt of a Read usually finds no input. Peek at the socket to detect that
		// case, because t.hold would otherwise make an epoll call for nothing.
		t.update(&c.source)
		t.mu.Unlock()
		_, _, r.err = syscall.Recvfrom(int(fd), r.buffer[:1], syscall.MSG_PEEK)
		if r.err != nil && r.err != syscall.EINTR {
			return r.err != syscall.EAGAIN
		}
		t.mu.Lock()
	}
	t.hold(&c.source)
	// Another goroutine may call MarkHandled during the read. That call must not mark the new input
	// as handled. MarkHandled does nothing if c.filled is set, so set it until the read returns.
	c.filled = true
	ticket := c.readTicket
	t.mu.Unlock()

	r.n, r.err = syscall.Read(int(fd), r.buffer)
	for r.err == syscall.EINTR {
		r.n, r.err = syscall.Read(int(fd), r.buffer)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	c.filled = r.n == len(r.buffer)
	if r.n > 0 {
		c.lastRead = ticket
		c.taken += r.n
		t.forgetConsumed(&c.source)
		return true
	}
	c.ended = c.ended || r.err != syscall.EAGAIN
	c.markHandled()
	t.update(&c.source)
	return r.err != syscall.EAGAIN
}

// Write writes like a net.TCPConn. If the write blocks because the client is not reading, the
// connection is suspended until the write ends; see [Conn.Suspend].
func (s *socket) Write(p []byte) (int, error) {
	w := &s.writing
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffer = p
	err := s.raw.Write(w.attempt)
	w.buffer = nil
	switch {
	case err != nil:
		return 0, s.opError("write", err)
	case w.err != nil && w.err != syscall.EAGAIN && w.err != syscall.EINTR:
		return 0, s.opError("write", os.NewSyscallError("write", w.err))
	case w.n == len(p):
		return w.n, nil
	}
	s.state.Suspend()
	defer s.state.Resume()
	written := max(w.n, 0)
	rest, err := s.TCPConn.Write(p[written:])
	return written + rest, err
}

func (s *socket) tryWrite(fd uintptr) (done bool) {
	s.writing.n, s.writing.err = syscall.Write(int(fd), s.writing.buffer)
	return true
}

// opError returns err in the form in which a net.TCPConn returns it. net/http depends on that.
func (s *socket) opError(op string, err error) error {
	if raw, ok := errors.AsType[*net.OpError](err); ok {
		raw.Op = op // the RawConn has set it to "raw-read" or "raw-write"
		return raw
	}
	return &net.OpError{Op: op, Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: err}
}

func (s *socket) Close() error {
	t := s.state.tracker
	t.mu.Lock()
	t.remove(&s.state.source)
	t.mu.Unlock()
	return s.TCPConn.Close()
}
