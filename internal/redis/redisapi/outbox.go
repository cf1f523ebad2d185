package redisapi

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/platform/hangup"
)

const (
	maxUnread    = 64 << 20         // bytes of answers that are kept for a client that does not read them yet
	maxUnreadAll = 256 << 20        // bytes of answers that are kept for all clients together
	writeTimeout = 40 * time.Second // how long a client may neither read nor send while answers are kept for it
)

// outbox is the connection to a client below TLS. Its Write does not wait for the client to read: some clients send a
// long pipeline first, and read the answers afterwards. Usually the system takes an answer at once. Otherwise the
// answers are queued, and a goroutine writes them, until the queue is empty.
//
// Reading stops while the queue is full, since Write waits then. It also waits, until the client has read everything
// from before, while the queues of all clients are full.
type outbox struct {
	net.Conn
	hangup.Counter
	unread *atomic.Int64 // bytes in the queues of all clients

	paused   bool        // Read fails with a timeout, without reading
	written  uint64      // bytes that Write was given
	direct   atomic.Bool // Write is passing its data to the system itself
	queueing atomic.Bool // the goroutine runs, and uses the following fields except queue
	received atomic.Bool // the client has sent something since it was last asked

	mu      sync.Mutex
	changed sync.Cond // the queue is shorter, or the connection has failed
	queue   [][]byte
	queued  int // bytes
	failure error
}

func newOutbox(conn net.Conn, unread *atomic.Int64) *outbox {
	o := &outbox{Conn: conn, unread: unread}
	o.changed.L = &o.mu
	return o
}

func (o *outbox) NetConn() net.Conn { return o.Conn }

// Read notes that the client still sends.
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

// Write sends p, or queues what the system does not take. After an error it fails.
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

// release makes a Write that waits for the client queue the rest and return.
func (o *outbox) release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.direct.Load() && !o.queueing.Load() {
		o.Conn.SetWriteDeadline(time.Unix(1, 0))
	}
}

const pieceSize = 64 << 10 // bytes up to which answers are written together

// enqueue adds a copy of p to the queue once there is room. It starts the goroutine that writes the queue.
func (o *outbox) enqueue(p []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.failure == nil && o.queued > 0 && (o.queued+len(p) > maxUnread || o.unread.Load()+int64(len(p)) > maxUnreadAll) {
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
		o.Conn.Close() // which ends the read, too
	}
	o.Conn.SetWriteDeadline(time.Time{})
	o.queueing.Store(false)
	o.changed.Broadcast()
}

// push writes p. It fails if the client neither reads nor sends for writeTimeout.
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
