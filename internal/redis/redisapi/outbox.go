package redisapi

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/hangup"
)

const (
	maxUnread    = 64 << 20  // bytes of replies queued for one client
	maxUnreadAll = 256 << 20 // bytes of replies queued for all clients
	// writeTimeout applies to a client that has queued replies. If the client neither reads nor
	// sends anything for this long, its connection is closed.
	writeTimeout = 40 * time.Second
)

// outbox wraps a client's socket, below TLS, so that a client that does not read cannot block the
// server indefinitely. Some clients send a long pipeline before they read any reply.
//
// Usually the kernel accepts a write immediately. If a write blocks instead, the watchdog calls
// unblock, which moves the remaining data to a queue. A background goroutine then writes the queue
// to the socket.
//
// The queues are limited in size. While this client's queue is full, Write blocks, which stops the
// server from reading more of its commands. There is also a limit on the queues of all clients
// together. At that limit, Write blocks until this client has read its queued replies.
type outbox struct {
	net.Conn
	hangup.Counter
	unread *atomic.Int64 // bytes in the queues of all clients

	paused  bool        // makes Read fail with a timeout instead of reading
	written uint64      // total bytes passed to Write
	direct  atomic.Bool // a Write call is writing directly to the socket, bypassing the queue

	// The queueing flag is set while the flush goroutine is running. During that time, only that
	// goroutine may set the failure field.
	queueing atomic.Bool

	received atomic.Bool // the client has sent data since outbox.push last checked

	mu      sync.Mutex
	changed sync.Cond // signaled when the queue shrinks or the connection fails
	queue   [][]byte
	queued  int // bytes in queue
	failure error

	rejections *rejections.Recorder // may be nil
}

func newOutbox(conn net.Conn, unread *atomic.Int64) *outbox {
	o := &outbox{Conn: conn, unread: unread}
	o.changed.L = &o.mu
	return o
}

func (o *outbox) NetConn() net.Conn { return o.Conn }

// Read reads from the socket. It also records that data has arrived, so that outbox.push does not
// time out a client that is still sending.
func (o *outbox) Read(p []byte) (int, error) {
	if o.paused {
		return 0, os.ErrDeadlineExceeded
	}
	n, err := o.Conn.Read(p)
	o.Record(0, err)
	if n > 0 && o.queueing.Load() {
		o.received.Store(true)
	}
	return n, err
}

// Write sends p. If outbox.unblock interrupts the write, the rest of p is queued. Once a write has
// failed, all later writes fail.
func (o *outbox) Write(p []byte) (int, error) {
	o.written += uint64(len(p))
	if o.queueing.Load() {
		return len(p), o.enqueue(p)
	}
	if o.failure != nil {
		return 0, o.failure
	}
	o.direct.Store(true)
	n, err := o.Conn.Write(p)
	o.direct.Store(false)
	o.Record(n, err)
	if err == nil {
		return n, nil
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		o.failure = err
		return n, err
	}
	return len(p), o.enqueue(p[n:])
}

// unblock interrupts a Write that is blocked on the client, so that it queues the remaining data
// and returns.
func (o *outbox) unblock() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.direct.Load() && !o.queueing.Load() {
		o.Conn.SetWriteDeadline(time.Unix(1, 0))
	}
}

const pieceSize = 64 << 10 // queued replies are coalesced into writes of up to this size

// enqueue appends a copy of p to the queue, waiting for room if necessary. It starts the flush
// goroutine if that is not running yet.
func (o *outbox) enqueue(p []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.failure == nil && o.queued > 0 && (o.queued+len(p) > maxUnread || o.unread.Load()+int64(len(p)) > maxUnreadAll) {
		o.rejections.Record(rejections.SlowReader, o.RemoteAddr().String(), "a Redis client does not read its replies, so its commands are not read")
		o.changed.Wait()
	}
	if o.failure != nil {
		return o.failure
	}
	o.queued += len(p)
	o.unread.Add(int64(len(p)))
	if last := len(o.queue) - 1; last >= 0 && len(o.queue[last])+len(p) <= pieceSize {
		o.queue[last] = append(o.queue[last], p...)
	} else if len(p) > 0 {
		o.queue = append(o.queue, slices.Clone(p))
	}
	if len(o.queue) > 0 && !o.queueing.Load() {
		o.queueing.Store(true)
		go o.flush()
	}
	return nil
}

// flush writes the queue until it is empty or the connection has failed.
func (o *outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.queue) > 0 && o.failure == nil {
		piece := o.queue[0]
		o.queue[0] = nil
		o.queue = o.queue[1:]
		o.mu.Unlock()
		err := o.push(piece)
		o.mu.Lock()
		o.queued -= len(piece)
		o.unread.Add(-int64(len(piece)))
		o.failure = err
		o.changed.Broadcast()
	}
	o.unread.Add(-int64(o.queued))
	o.queue, o.queued = nil, 0
	if errors.Is(o.failure, os.ErrDeadlineExceeded) {
		o.Conn.Close() // also interrupts the goroutine that reads commands
	}
	o.Conn.SetWriteDeadline(time.Time{})
	o.queueing.Store(false)
	o.changed.Broadcast()
}

// push writes p to the socket. It fails if the client goes for writeTimeout without reading or
// sending anything.
func (o *outbox) push(p []byte) error {
	for {
		o.received.Store(false)
		o.Conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		n, err := o.Conn.Write(p)
		o.Record(n, err)
		p = p[n:]
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || n == 0 && !o.received.Load() {
			return err
		}
	}
}

// drain waits until the queue is empty or the connection has failed.
func (o *outbox) drain() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.queueing.Load() {
		o.changed.Wait()
	}
}
