package rpc

import (
	"context"
	"crypto/fips140"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/internal/wire"
)

// After a server or a proxy has refused a stream, it is asked for one again after
// minStreamRetry, and then after twice as long each time, up to maxStreamRetry.
const (
	minStreamRetry = time.Second
	maxStreamRetry = time.Minute
)

// lazyStream opens the stream to a server for the first call that needs it, and all calls share it.
type lazyStream struct {
	endpoint  *endpoint
	closeIdle bool // the stream is closed when no call uses it

	current atomic.Pointer[stream] // nil if there is none; it may have ended

	mu        sync.Mutex
	opening   *opening
	closed    bool          // no stream is opened any more, since nothing would close it
	overflow  *lazyStream   // for calls beyond maxStreamCalls; nil until there are any
	refusedAt clock.Instant // when the last attempt to open a stream was refused
	retryIn   time.Duration // the pause after refusedAt; zero if the last attempt succeeded
	silent    atomic.Bool   // the last attempt got no answer at all
}

// opening is an attempt to open a stream.
type opening struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when the attempt has ended
	err    error         // valid after that: why the server cannot be reached, or a *holdfast.Error if it is busy; nil if it can
}

// attempt sends a call over the stream. noStream reports that the call has to be an HTTP request of its own.
func (l *lazyStream) attempt(ctx context.Context, call *Call) (_ []byte, _ *failure, noStream bool) {
	server := l.endpoint.url
	for {
		s := l.current.Load()
		if s != nil && (call.isRenewal() || call.isUnlock()) && s.suspect() {
			return nil, nil, true
		}
		if s != nil {
			s.probeAfterStall()
			pending, err := s.send(call)
			if err == nil {
				body, failed := s.await(ctx, call, pending)
				if failed != nil && websocket.IsCloseError(failed.Cause, websocket.CloseMessageTooBig) && ctx.Err() == nil {
					// A proxy has another limit than the server. HTTP requests show which of the calls was too
					// large. The others may have been carried out.
					call.LastError = failed.Error
					return nil, nil, true
				}
				return body, failed, false
			}
			if err == errTooLarge {
				return nil, nil, true // the server refuses the HTTP request and says why
			}
			if err == errFull {
				return l.overflowStream().attempt(ctx, call)
			}
		}
		opened, err := l.open(ctx, s, call)
		if rejection, ok := errors.AsType[*holdfast.Error](err); ok { // of a busy server, or one of another service
			if rejection.Busy && (call.isRenewal() || call.isUnlock()) {
				return nil, nil, true // it still answers these as HTTP requests
			}
			own := *rejection
			return nil, &failure{Error: &own, retry: true, permanent: !own.Busy}, false
		}
		if err != nil {
			failed := noResponse(server, err)
			failed.OutcomeUnknown = false // the call was not sent
			return nil, failed, false
		}
		if !opened {
			return nil, nil, true
		}
	}
}

// overflowStream returns another stream of the same server.
func (l *lazyStream) overflowStream() *lazyStream {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.overflow == nil {
		l.overflow = &lazyStream{endpoint: l.endpoint, closed: l.closed, closeIdle: true}
	}
	return l.overflow
}

// open replaces a stream that has ended, unless another call did so. It fails when
// the server cannot be reached, and returns false when there is no stream for now.
//
// After a refusal only a lock request waits for the next attempt: a proxy may be silent about it for longer than it takes to lose
// a hold. A lock request that may wait in the queue has to know that the server itself is not silent.
func (l *lazyStream) open(ctx context.Context, ended *stream, call *Call) (bool, error) {
	l.mu.Lock()
	if l.current.Load() != ended {
		l.mu.Unlock()
		return true, nil
	}
	if l.closed || l.retryIn > 0 && l.refusedAt.Elapsed() < l.retryIn {
		l.mu.Unlock()
		return false, nil
	}
	o := l.opening
	if o == nil {
		o = &opening{done: make(chan struct{})}
		var dialing context.Context
		dialing, o.cancel = context.WithTimeout(context.Background(), responseTimeout)
		l.opening = o
		go l.dial(dialing, o)
	}
	inBackground := l.retryIn > 0 && !call.isLock()
	l.mu.Unlock()
	if inBackground {
		return false, nil
	}
	var halfTime <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok && (call.isRenewal() || call.isUnlock()) {
		// The other half is for an HTTP request on another connection.
		timer := time.NewTimer(time.Until(deadline) / 2)
		defer timer.Stop()
		halfTime = timer.C
	}
	select {
	case <-o.done:
		return o.err == nil && l.current.Load() != ended, o.err
	case <-halfTime:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

func (l *lazyStream) dial(ctx context.Context, o *opening) {
	defer o.cancel()
	defer close(o.done)
	socket, header, err := l.upgrade(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opening = nil
	if l.closed {
		if err == nil {
			socket.Close()
		}
		return
	}
	l.silent.Store(err != nil && ctx.Err() == context.DeadlineExceeded)
	if other := l.endpoint.caller.service.check(l.endpoint.url.Host, header); other != nil {
		socket.Close()
		o.err = other.Error
		return
	}
	if err == nil {
		l.retryIn = 0
		heartbeat := min(wire.HeartbeatInterval, l.endpoint.resendInterval())
		l.current.Store(newStream(l.endpoint, socket, header, heartbeat, l.closeIdle))
		return
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		o.err = err // an HTTP request would not reach the server either
		return
	}
	if _, busy := errors.AsType[*holdfast.Error](err); busy {
		l.refusedAt, l.retryIn, o.err = clock.Now(), minStreamRetry, err
		return
	}
	l.refusedAt, l.retryIn = clock.Now(), min(max(minStreamRetry, 2*l.retryIn), maxStreamRetry)
	if l.silent.Load() {
		// More likely the server is silent than a proxy. An HTTP request might then wait for as long as it may wait in the queue.
		// The next call to this server does without a stream.
		o.err = errSilent
	}
}

// upgrade connects to the server and upgrades the connection to a WebSocket.
func (l *lazyStream) upgrade(ctx context.Context) (*websocket.Conn, http.Header, error) {
	conn := &upgradedConn{ctx: ctx, endpoint: l.endpoint}
	dialer := websocket.Dialer{
		NetDialContext:  func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		ReadBufferSize:  16 << 10,
		WriteBufferSize: 16 << 10,
	}
	var socket *websocket.Conn
	var response *http.Response
	var err error
	fips140.WithoutEnforcement(func() { // a WebSocket begins with a SHA-1, which is no secret; TLS keeps to what FIPS allows all the same
		socket, response, err = dialer.DialContext(ctx, "ws://"+l.endpoint.url.Host, nil)
	})
	if err != nil {
		conn.Close()
		if conn.err != nil {
			err = conn.err
		}
		return nil, nil, err
	}
	return socket, response.Header, nil
}

// close closes the stream as soon as it carries no call.
func (l *lazyStream) close() {
	l.mu.Lock()
	l.closed = true
	if l.opening != nil {
		l.opening.cancel()
	}
	overflow := l.overflow
	l.mu.Unlock()
	if overflow != nil {
		overflow.close()
	}
	l.drain()
}

// drain closes the stream as soon as it carries no call. Another one may be opened after it.
func (l *lazyStream) drain() {
	if s := l.current.Load(); s != nil {
		s.drain()
	}
}
