// Package stream serves GET /stream: a WebSocket on which one connection carries
// any number of calls. docs/stream.md describes its messages.
package stream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/fips140"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

const (
	// MaxUnderWay limits the requests in flight on one connection.
	MaxInFlight = 4096

	// maxUnsent limits the bytes of answers that are queued for writing. Beyond that, calls wait before they add their answers.
	maxUnsent = 1 << 20

	// While the reader carries out the requests of one message, it sends the answers to the first half of them if they have more
	// than minBatch bytes, some ten answers: the client can process them while the server makes the others. So messages become
	// longer with the load, in both directions.
	minBatch = 1 << 10

	// maxBatch is the size of answers in bytes from which on they are sent in any case.
	maxBatch = 32 << 10

	// keptBuffer is the largest buffer that is kept for the next message.
	maxReusedBuffer = 64 << 10

	// keptCalls is the largest slice of requests that is kept for the next message, by its capacity.
	maxReusedCalls = 512

	// closeTimeout is how long a client may take to close its side.
	closeTimeout = time.Second
)

// Headers in the answer to the upgrade.
const (
	headerMaxMessage = "Holdfast-Max-Message" // the maximum size in bytes of a message to the server
	headerFields     = "Holdfast-Fields"      // the fields of requests that servers up to 7561f031 refuse, separated by commas
)

// upgrader uses small buffers: read copies a message into one that grows, and idle connections share the write buffers.
var upgrader = websocket.Upgrader{
	ReadBufferSize:  8 << 10,
	WriteBufferSize: 16 << 10,
	WriteBufferPool: new(sync.Pool),
	CheckOrigin:     func(*http.Request) bool { return true }, // package api has checked it
	Error:           func(http.ResponseWriter, *http.Request, int, error) {},
}

// Stream is one connection of GET /stream.
//
// The goroutine of the HTTP request reads messages, the reader. It begins each call, and
// leaves to workers what the service does not answer at once; see work.go.
//
// There is no goroutine for writing, which would have to be woken for each answer. The
// first goroutine with an answer writes, and continues while others add theirs; see send.
type Stream struct {
	server      *Server
	id          string // of the request that opened it; empty if it has none
	socket      *websocket.Conn
	ctx         context.Context // of locks; ends with the connection
	detachedCtx context.Context // of other calls, which are carried out even if the client has disconnected
	cancelCtx   context.CancelCauseFunc

	received atomic.Uint64 // messages and pongs
	batch    responseBatch // of the reader
	accepted *[]job        // the calls of the current message that the service has accepted; nil if there are none

	jobs chan *[]job  // to idle workers; nil ends one
	idle atomic.Int32 // the number of idle workers

	mu      sync.Mutex
	changed sync.Cond                          // there is room in unsent, or a call or a write has ended
	calls   map[uint64]context.CancelCauseFunc // in flight, by id; nil for one that cannot be cancelled yet
	unsent  responseBatch
	writing bool            // a goroutine writes unsent
	reading bool            // the reader carries out a message
	closing bool            // no call may begin
	closed  bool            // nothing can be written
	ledger  delivery.Ledger // the grants that the client may not know of

	heartbeat    *time.Timer // calls checkAlive
	lastReceived uint64      // received, when checkAlive was last called
	pinged       bool        // it has sent a ping then

	bound calls.Connection

	keepPositions bool // see places.go

	// Closed is called when the connection has ended, perhaps some time before its calls. It may be called twice.
	OnClose func()
}

// Upgrade turns the connection of a request into a WebSocket. The answer gets the header. After a websocket.HandshakeError the
// connection still belongs to net/http, and the request can be answered.
func (srv *Server) Upgrade(w http.ResponseWriter, r *http.Request, header http.Header, requestID string) (*Stream, error) {
	header[headerMaxMessage] = []string{strconv.Itoa(srv.options.MaxMessage)}
	if srv.options.Requests != nil {
		header[headerFields] = []string{"request, traceparent"}
	}
	var socket *websocket.Conn
	var err error
	fips140.WithoutEnforcement(func() { socket, err = upgrader.Upgrade(w, r, header) }) // a WebSocket begins with a SHA-1, which is no secret
	if err != nil {
		return nil, err
	}
	s := &Stream{
		server: srv, id: requestID, socket: socket,
		calls: map[uint64]context.CancelCauseFunc{}, jobs: make(chan *[]job),
		keepPositions: srv.options.Requests != nil && WantsKeepPlace(r.Header), OnClose: func() {},
	}
	s.changed.L = &s.mu
	s.detachedCtx = context.WithoutCancel(r.Context())
	s.ctx, s.cancelCtx = context.WithCancelCause(s.detachedCtx)
	return s, nil
}

func (s *Stream) run() {
	s.socket.SetReadLimit(int64(s.server.options.MaxMessage))
	s.socket.SetPongHandler(func(string) error { s.received.Add(1); return nil })
	s.mu.Lock()
	s.heartbeat = time.AfterFunc(wire.HeartbeatInterval, s.checkAlive)
	s.mu.Unlock()
	defer s.heartbeat.Stop()
	defer context.AfterFunc(s.server.options.Calls.Stopping, s.shutDown)()
	if err := s.read(); errors.Is(err, websocket.ErrReadLimit) {
		s.drain()
	}
	lost := func() { s.cancelCtx(s.server.options.DisconnectCause) }
	if s.keepPositions {
		defer time.AfterFunc(s.server.options.GracePeriod, lost).Stop()
	} else {
		lost()
	}
	received := s.closeAndCountReceived()
	s.OnClose()
	for s.awaitGrantOrIdle() {
		s.revokeUndelivered(received)
	}
	lost()
	close(s.jobs)
	s.revokeUndelivered(received)
	s.server.options.Calls.ConnectionClosed(&s.bound)
}

// drain reads the rest of a message that is too large. Closing the connection with unread data would reset it, and the client
// might not get the close frame with status 1009 that the socket has sent.
func (s *Stream) drain() {
	conn := s.socket.NetConn()
	if httpserver.CloseWrite(conn) != nil {
		return
	}
	conn.SetReadDeadline(time.Now().Add(closeTimeout))
	io.Copy(io.Discard, conn)
}

func (s *Stream) close() {
	s.mu.Lock()
	s.closed = true
	s.changed.Broadcast()
	s.mu.Unlock()
	s.socket.Close()
}

// checkAlive sends a ping when nothing has been received for wire.HeartbeatEvery, and
// closes the connection when there is no answer for as long again.
func (s *Stream) checkAlive() {
	s.endIdleWorkers()
	received := s.received.Load()
	s.mu.Lock()
	// A ping cannot be sent during a write. If the client does not read that, the write deadline closes the connection.
	silent, pinged, closed := received == s.lastReceived && !s.writing, s.pinged, s.closed
	s.lastReceived, s.pinged = received, silent
	s.mu.Unlock()
	switch {
	case closed:
		return
	case silent && pinged:
		s.close()
		return
	case silent:
		s.socket.WriteControl(websocket.PingMessage, nil, time.Now().Add(closeTimeout))
	}
	s.heartbeat.Reset(wire.HeartbeatInterval)
}

// shutDown closes the connection gracefully: after the last answer, and with a close
// frame that tells the client to go to another server.
func (s *Stream) shutDown() {
	s.mu.Lock()
	s.closing = true
	for !s.closed && (len(s.calls) > 0 || s.reading || s.writing || s.unsent.count > 0) {
		s.changed.Wait()
	}
	s.mu.Unlock()
	s.socket.WriteControl(websocket.CloseMessage,
		websocket.FormatCloseMessage(websocket.CloseGoingAway, "the server is stopping"), time.Now().Add(closeTimeout))
	s.socket.SetReadDeadline(time.Now().Add(closeTimeout))
}

// read carries out messages until the connection ends, and returns the error that ended it.
func (s *Stream) read() error {
	var message bytes.Buffer
	var requests []wire.Call
	rate := rateLimiter{perSecond: s.server.options.RequestsPerSecond}
	for {
		_, r, err := s.socket.NextReader()
		if err != nil {
			return err
		}
		message.Reset()
		if _, err := message.ReadFrom(r); err != nil {
			return err
		}
		s.received.Add(1)
		s.setReading(true)
		if requests, err = wire.DecodeCalls(message.Bytes(), requests[:0]); err != nil {
			requests = append(requests[:0], wire.Call{Err: err})
		}
		arrived := monotonic.Now()
		for i := range requests {
			if rate.perSecond > 0 && !rate.allow(time.Now()) && requests[i].Op != wire.OpCancel {
				requests[i].Err = wire.OverLimit("requests: more than %d in a second on this connection", rate.perSecond)
			}
			s.begin(&requests[i], arrived)
			if size := len(s.batch.text); size > maxBatch || size > minBatch && i+1 == len(requests)/2 {
				s.send(&s.batch)
			}
		}
		s.dispatchAccepted()
		s.send(&s.batch)
		s.setReading(false)
		if message.Cap() > maxReusedBuffer {
			message = bytes.Buffer{}
		}
		if clear(requests); cap(requests) > maxReusedCalls {
			requests = nil
		}
	}
}

func (s *Stream) setReading(reading bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reading = reading
	if !reading && s.closing {
		s.changed.Broadcast()
	}
}

// begin starts a request that has arrived at the given time, or refuses it. What the service does not answer at once is left to a
// worker. Only the reader begins calls, so that what it finds out here stays true until it does.
func (s *Stream) begin(call *wire.Call, arrived time.Time) {
	if call.Err == nil && call.Op == wire.OpCancel {
		s.cancel(call.ID)
		return
	}
	s.mu.Lock()
	_, taken := s.calls[call.ID]
	ends := s.closing || s.closed
	full := len(s.calls) >= MaxInFlight && !(call.Wait == 0 && s.server.options.Calls.NonBlocking)
	s.mu.Unlock()
	switch {
	case taken:
		// With its own id, the client would take the refusal for the answer to the request in flight.
		s.reject(0, &call.Request, holdfast.Invalid("id: %d is that of a request that is in flight", call.ID))
	case call.Err != nil:
		s.reject(call.ID, &call.Request, call.Err.(*holdfast.Error))
	case ends:
		// The client sees the connection end.
	case full:
		s.reject(call.ID, &call.Request, wire.OverLimit("too many requests are in flight on this connection"))
	default:
		if pending := s.respond(s.contextOf(&call.Request), arrived, &call.Request, calls.Pending{}, &s.batch); pending.Finish != nil {
			s.finishLater(arrived, &call.Request, pending)
		}
	}
}

// refuse refuses a request before it has begun.
func (s *Stream) reject(id uint64, call *wire.Request, e *holdfast.Error) {
	operation := calls.OperationNone
	if call.Op != 0 {
		operation = calls.Operation(call)
	}
	s.server.options.Counters.Count(operation, string(e.Code), 0)
	s.batch.addError(id, e)
}

// cancel cancels a request, unless it has been answered.
func (s *Stream) cancel(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch cancel, inFlight := s.calls[id]; {
	case cancel != nil:
		cancel(withdrawal.ErrWithdrawn)
	case inFlight:
		s.calls[id] = func(error) {} // see acceptedContext
	}
}

func (s *Stream) contextOf(call *wire.Request) context.Context {
	if call.Op == wire.OpLock {
		return s.ctx
	}
	return s.detachedCtx
}

// answer begins a call, or finishes a pending one. It adds the answer to a, or gives the call if it is still pending.
func (s *Stream) respond(ctx context.Context, began time.Time, call *wire.Request, before calls.Pending, a *responseBatch) (pending calls.Pending) {
	a.next()
	begin := len(a.text)
	text, pending, err := s.do(ctx, call, before, a.text)
	outcome := calls.OutcomeOK
	switch {
	case pending.Finish != nil:
		a.undo()
		return pending
	case err == nil:
		a.text = text
		if call.Op == wire.OpLock {
			a.grants = append(a.grants, delivery.Grant{UID: call.UID, Request: call.RequestID, Tokens: pending.Granted})
		}
	default:
		var e *holdfast.Error
		e, outcome = s.errorResponse(ctx, call, err)
		a.text = wire.AppendErrorResponse(a.text[:begin], call.ID, e)
	}
	s.server.options.Counters.Count(calls.Operation(call), outcome, time.Since(began))
	return pending
}

// idOf returns the id of a call for the log: that of its trace, or else that of the request which opened the stream.
func (s *Stream) logID(call *wire.Request) string {
	return cmp.Or(wire.TraceID(call.TraceParent), s.id)
}

// refusal turns the error of a request into a refusal, and returns its outcome for the counters.
func (s *Stream) errorResponse(ctx context.Context, call *wire.Request, err error) (e *holdfast.Error, outcome string) {
	e, ok := errors.AsType[*holdfast.Error](err)
	switch {
	case ok && context.Cause(ctx) != s.server.options.DisconnectCause:
	case ctx.Err() != nil:
		return holdfast.Unavailable(err, "the connection has ended"), calls.OutcomeDisconnected // it cannot be delivered
	default:
		e = calls.LogFailure(s.server.options.Calls.Logger, s.logID(call), "stream", call.Op.String(), err)
	}
	return e, string(e.Code)
}

// do is answer without the counters. It turns a panic into a refusal.
func (s *Stream) do(ctx context.Context, call *wire.Request, before calls.Pending, out []byte) (_ []byte, pending calls.Pending, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = calls.LogPanic(s.server.options.Calls.Logger, s.logID(call), "stream", call.Op.String(), value)
		}
	}()
	head := wire.Head{ID: call.ID, Status: http.StatusOK}
	if call.Bind {
		head.Grace = s.server.options.Calls.BindGrace
	}
	out = wire.AppendHead(out, head)
	body := len(out)
	if before.Finish != nil {
		out, pending, err = before.Finish(ctx, out)
	} else {
		out, pending, err = s.beginCall(ctx, call, out)
	}
	if err == nil && pending.Finish == nil {
		out[body] = ','
	}
	return out, pending, err
}
