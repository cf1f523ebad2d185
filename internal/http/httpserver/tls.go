package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/access/certs"
	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/logs"
	"holdfast/internal/wire"
)

// Protocols are the names in ALPN of the protocols that a server speaks over TLS.
var Protocols = []string{"h2", "http/1.1"}

// ServeTLS is Serve over TLS, with HTTP/2. The config should offer Protocols.
func (s *Server) ServeTLS(l net.Listener, config *tls.Config) error {
	s.handler.Begin(l.Addr(), config)
	return s.serve(newTLSListener(s.limited(l), config, s))
}

// secureListener returns connections after their TLS handshake. If net/http did the
// handshake, there could be no conn between TLS and HTTP/1.
type tlsListener struct {
	net.Listener
	config *tls.Config
	server *Server

	ready   chan net.Conn
	failed  chan error
	ctx     context.Context // ends with Close
	close   context.CancelFunc
	running sync.WaitGroup

	logged logs.Throttle // of failed handshakes
}

func newTLSListener(l net.Listener, config *tls.Config, server *Server) *tlsListener {
	s := &tlsListener{Listener: l, config: config, server: server, ready: make(chan net.Conn), failed: make(chan error)}
	s.ctx, s.close = context.WithCancel(context.Background())
	s.running.Go(s.accept)
	return s
}

// accept takes connections. Each has its handshake in its own goroutine, so that a slow client does not delay the others.
func (s *tlsListener) accept() {
	for s.ctx.Err() == nil {
		raw, err := s.Listener.Accept()
		if err != nil {
			select {
			case s.failed <- err:
			case <-s.ctx.Done():
			}
			continue
		}
		s.running.Go(func() { s.handshake(raw) })
	}
}

func (s *tlsListener) handshake(raw net.Conn) {
	defer func() {
		if value := recover(); value != nil { // net/http recovers the panics of later requests
			s.server.log.Error("a TLS handshake panicked", "panic", value, "stack", string(debug.Stack()))
			raw.Close()
		}
	}()
	ctx, cancel := context.WithTimeout(s.ctx, s.server.limits.HeaderTimeout)
	defer cancel()
	secured := tls.Server(&conn{Conn: raw}, s.config)
	if err := secured.HandshakeContext(ctx); err != nil {
		s.handshakeFailed(raw, err)
		raw.Close()
		return
	}
	if overLimit, ok := raw.(*overflowConn); ok {
		overLimit.handshakeDone()
	}
	ready := s.overTLS(secured)
	select {
	case s.ready <- ready:
	case <-s.ctx.Done():
		ready.Close()
	}
}

// overTLS returns the connection from which net/http reads after the handshake.
//
// net/http would read HTTP/2 directly from a *tls.Conn, so that no conn could see the frames. It
// therefore gets a connection that looks unencrypted, on which it recognizes HTTP/2 by the preface.
// serveHTTP restores the TLS state of the requests.
func (s *tlsListener) overTLS(secured *tls.Conn) net.Conn {
	c := &tlsConn{secured: secured}
	c.Conn, c.maxHeaderBytes, c.closing, c.arrivals = secured, s.server.limits.HeaderBytes, &s.server.closing, arrival.Of(secured)
	state := secured.ConnectionState()
	if state.NegotiatedProtocol != "h2" {
		return c
	}
	c.tlsState = &state
	return &c.conn
}

// handshakeFailed logs the error, at most once a second. A client that does not speak TLS gets an answer that says so: it is likely to
// speak HTTP.
func (s *tlsListener) handshakeFailed(raw net.Conn, err error) {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok && header.Conn != nil {
		raw.SetWriteDeadline(time.Now().Add(time.Second))
		raw.Write(wire.RawHTTPError(http.StatusBadRequest, holdfast.Invalid("this port speaks TLS: ask https://")))
	}
	if s.ctx.Err() == nil && !certs.LeftBeforeHandshake(err) && s.logged.Allow() {
		s.server.log.Warn("a TLS handshake failed", "address", raw.RemoteAddr().String(), "error", err)
	}
}

// Accept waits for the next connection with a complete handshake.
func (s *tlsListener) Accept() (net.Conn, error) {
	select {
	case c := <-s.ready:
		return c, nil
	case err := <-s.failed:
		return nil, err
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close accepts no more connections, and closes those that are still in their handshake.
func (s *tlsListener) Close() error {
	err := s.Listener.Close()
	s.close()
	s.running.Wait()
	return err
}

// secureConn is a connection of HTTP/1 over TLS. There is one conn on each side of TLS: the outer one, embedded here, sees the
// refusals of net/http in plain text; the inner one sets the write deadlines.
type tlsConn struct {
	conn
	secured *tls.Conn
}

// ConnectionState is how net/http gets the client's certificate.
func (c *tlsConn) ConnectionState() tls.ConnectionState { return c.secured.ConnectionState() }
