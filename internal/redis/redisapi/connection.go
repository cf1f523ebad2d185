package redisapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/tidwall/redcon"

	"holdfast/internal/access/certs"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/monotonic"
)

const (
	maxBatch      = 256      // commands that are carried out at once, of one connection
	maxKeptBuffer = 64 << 10 // bytes of answers for which a buffer is kept; more are sent in parts
)

// connection is one client. The commands that have been received together are a batch. They
// run at the same time, unless they name the same key, and are answered in their order.
type connection struct {
	server  *Server
	conn    net.Conn // over outbox
	outbox  *outbox
	number  int64 // in the order of acceptance
	reader  *reader
	out     []byte // replies to be written
	taken   int    // the number of commands so far
	timed   int    // the value of taken when the read deadline was set, plus one; zero if there is no deadline
	grants  delivery.Ledger
	failed  error // the error of a write, after which the client gets no more answers
	running running
	*session
}

func newConnection(s *Server, accepted net.Conn) *connection {
	o := newOutbox(accepted, &s.unread)
	return &connection{server: s, conn: o, outbox: o, number: s.clients.Add(1)}
}

// serve answers the client until it leaves. What has arrived before is carried out even if the client does not read
// the answers: programs send DEL and close the connection.
func (c *connection) serve() {
	if err := c.begin(); err != nil {
		return
	}
	defer c.hangUp(nil)
	defer func() { c.subscriber.leave() }()
	var err error
	for !c.quit && err == nil {
		var batch []*job
		if batch, err = c.readBatch(); len(batch) > 0 {
			c.answer(batch)
		}
	}
	c.input.arrivals.Suspend() // the socket may stay open for a while, but no further command is read
	if refusal, wrong := errors.AsType[failure](err); wrong && !c.answers.silent() {
		c.out = appendReply(c.out, 2, refusal)
	}
	c.outbox.release()  // the client may not be reading a message
	c.subscriber.keep() // no other message follows
	c.write()
	c.leave()
}

// begin makes the TLS handshake, if the server uses TLS, and begins a session.
func (c *connection) begin() error {
	name := ""
	if c.server.options.TLS != nil {
		secured := tls.Server(c.conn, c.server.options.TLS)
		ctx, cancel := context.WithTimeout(c.server.ctx, c.server.options.RequestTime)
		defer cancel()
		if err := secured.HandshakeContext(ctx); err != nil {
			if plain, is := errors.AsType[tls.RecordHeaderError](err); is && plain.Conn != nil {
				c.out = appendReply(nil, 2, errNoTLS)
				c.write()
			}
			if !certs.LeftBeforeHandshake(err) && c.server.handshakeLog.Allow() {
				c.server.options.Logger.Warn("a TLS handshake failed", "address", c.conn.RemoteAddr().String(), "error", err)
			}
			return err
		}
		if chains := secured.ConnectionState().VerifiedChains; len(chains) > 0 {
			name = certs.NameOf(chains[0][0])
		}
		c.conn = secured
	}
	c.reader = newReader(c.conn)
	c.session = newSession(c.server, c.number, c.conn.RemoteAddr(), name)
	c.input.conn, c.input.arrivals = c.conn, arrival.Of(c.conn)
	return nil
}

// readBatch waits for a command, and returns all that have been received with it. With an
// error it returns the commands before it. It answers those before a command that may wait.
func (c *connection) readBatch() ([]*job, error) {
	var batch []*job
	for len(batch) < maxBatch && !c.quit {
		args, err := c.reader.next()
		switch {
		case err != nil:
			return batch, err
		case args != nil:
			c.taken++
			j := c.prepare(args)
			if j.waits && len(batch) > 0 {
				c.answer(batch)
				batch = nil
			}
			if batch = append(batch, j); j.barrier {
				return batch, nil
			}
		case len(batch) > 0:
			return batch, nil
		default:
			if err := c.fill(); err != nil {
				return nil, err
			}
		}
	}
	return batch, nil
}

// fill waits for more bytes. There is a deadline for the rest of each command, and one for the authentication.
func (c *connection) fill() error {
	timed := 0
	switch {
	case !c.authenticated():
		timed = 1
	case len(c.reader.rest) > 0:
		timed = c.taken + 1
	}
	if timed != c.timed {
		c.timed = timed
		var until time.Time
		if timed != 0 {
			until = time.Now().Add(c.server.options.RequestTime)
		}
		c.conn.SetReadDeadline(until)
		if c.server.stopped.Err() != nil {
			return os.ErrDeadlineExceeded // Shutdown has set a deadline to end the read, and this call has replaced it
		}
	}
	c.reader.maxBytes = maxCommand
	if !c.authenticated() {
		c.reader.maxBytes = firstBuffer
	}
	c.input.caughtUp.Store(false)
	return c.reader.fill()
}

// hasMore reports whether input that follows the current batch has been read from the socket.
func (c *connection) hasMore() bool {
	if len(c.reader.rest) == 0 && c.server.options.TLS != nil && c.input.arrivals != nil {
		// TLS may have buffered further records. An error either says that it has none, or recurs in fill.
		c.outbox.paused = true
		_ = c.reader.fill()
		c.outbox.paused = false
	}
	return len(c.reader.rest) > 0
}

// answer carries out a batch and sends the replies.
func (c *connection) answer(batch []*job) {
	c.running.turn.Add(1)
	defer c.running.turn.Add(1)
	c.input.expect(batch, c.hasMore())
	switch {
	case c.server.options.NonBlocking:
		for _, j := range batch {
			c.input.start(j)
			c.run(j)
		}
	case len(batch) == 1:
		c.input.start(batch[0])
		c.input.whileBusy(func() { c.run(batch[0]) })
	default:
		c.runTogether(batch)
	}
	c.subscriber.keep()
	defer c.subscriber.release()
	now := monotonic.Now()
	for _, j := range batch {
		if !j.silent {
			if j.granted.Tokens != nil {
				c.keepGrant(j.granted)
			}
			c.reply(j.protocol, j.reply)
		}
		c.server.record(c.session, j, now.Sub(j.began))
	}
	c.write()
	if cap(c.out) > maxKeptBuffer {
		c.out = nil
	}
}

// runTogether carries out jobs at the same time, but one for a key after the other, and a
// barrier, which is the last, after them all.
func (c *connection) runTogether(batch []*job) {
	var running sync.WaitGroup
	defer c.input.whileBusy(running.Wait)
	busy := map[string]bool{}
	for _, j := range batch {
		if j.barrier {
			c.input.whileBusy(running.Wait)
		}
		for _, key := range j.keys {
			if busy[key] {
				c.input.whileBusy(running.Wait)
				clear(busy)
				break
			}
		}
		for _, key := range j.keys {
			busy[key] = true
		}
		c.input.start(j)
		running.Go(func() { c.run(j) })
	}
}

func (c *connection) run(j *job) {
	defer c.input.placed(j)
	if j.waits {
		c.input.arrivals.Suspend()
		defer c.input.arrivals.Resume()
	}
	if j.run != nil && c.server.panics(func() { j.reply, j.granted = j.run() }) {
		j.reply = errPanicked
	}
}

// reply adds a reply to out. A long reply is written in parts.
func (c *connection) reply(protocol int, r reply) {
	if all, long := r.(list); long && len(all) > 0 {
		c.out = redcon.AppendArray(c.out, len(all))
		r = loose(all)
	}
	if all, is := r.(loose); is {
		for _, one := range all {
			c.reply(protocol, one)
		}
		return
	}
	c.out = appendReply(c.out, protocol, r)
	if len(c.out) >= maxKeptBuffer {
		c.write()
	}
}

// write sends the replies in out, or has the outbox keep them. After a failure it drops them, and no command takes a
// lock any more.
func (c *connection) write() {
	if c.failed == nil && len(c.out) > 0 {
		if _, c.failed = c.conn.Write(c.out); c.failed != nil && c.session != nil {
			c.hangUp(errLeft)
		}
	}
	c.out = c.out[:0]
}
