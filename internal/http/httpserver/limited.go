package httpserver

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"holdfast/internal/platform/logs"
	"holdfast/internal/wire"
)

// limitedListener counts connections. Those beyond the limits are accepted as well, but the server refuses most of their requests:
// see serveWithinLimits.
type limitedListener struct {
	net.Listener
	server   *Server
	overflow *overflowSet
	logged   logs.Throttle // of refused connections
}

// limited wraps a listener if there is a limit on connections.
func (s *Server) limited(l net.Listener) net.Listener {
	if s.connections == nil {
		return l
	}
	return &limitedListener{Listener: l, server: s, overflow: newOverflowSet(), logged: logs.Throttle{Interval: time.Minute}}
}

func (l *limitedListener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	release, exceeded := l.server.AcquireConn(accepted.RemoteAddr().String())
	if exceeded == "" {
		return &limitedConn{accepted, release}, nil
	}
	if l.logged.Allow() {
		l.server.log.Warn("connections are refused", "address", accepted.RemoteAddr().String(), "reason", exceeded)
	}
	return l.overflow.add(accepted, exceeded), nil
}

// serveWithinLimits passes a request to the handler. It refuses those on a connection beyond the limits, except for health probes and
// requests that extend or release holds.
func (s *Server) serveWithinLimits(w http.ResponseWriter, r *http.Request) {
	c := overflowConnOf(r.Context())
	if c != nil {
		w.Header().Set("Connection", "close") // HTTP/2 ends the connection after this answer, too
	}
	switch {
	case c == nil || isProbe(r):
		s.handler.ServeHTTP(w, r)
	case isExtendOrUnlock(r):
		c.protect(extendOrUnlockTime)
		s.handler.ServeHTTP(w, r)
	default:
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, DefaultHeaderBytes)) // otherwise curl does not read the answer
		e := wire.OverLimit("connections: %s", c.exceeded)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Retry-After", strconv.FormatInt(wire.RetryAfter(e), 10))
		w.WriteHeader(wire.Status(e.Code))
		_, _ = w.Write(append(wire.AppendError(nil, e), '\n'))
	}
}

// isProbe reports whether a request is a health probe. HAProxy asks with OPTIONS by default.
func isProbe(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions) &&
		(r.URL.Path == "/healthz" || r.URL.Path == "/readyz")
}

// isAboutHolds reports whether a request extends or releases holds. It is answered, so that a full server costs no running job its lock.
func isExtendOrUnlock(r *http.Request) bool {
	return r.Method == http.MethodPost && (r.URL.Path == "/extend" || r.URL.Path == "/unlock")
}

// limitedConn counts until it is closed.
type limitedConn struct {
	net.Conn
	release func() // may be called more than once
}

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

func (c *limitedConn) CloseWrite() error { return CloseWrite(c.Conn) }

// refusedConn returns the connection of the request of ctx if it is beyond the limits, and nil otherwise.
func overflowConnOf(ctx context.Context) *overflowConn {
	for c := ctx.Value(connKey{}); c != nil; {
		if r, ok := c.(*overflowConn); ok {
			return r
		}
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = wrapper.NetConn()
	}
	return nil
}
