// Package httpserver accepts connections and reads HTTP requests from them, with or without TLS. It
// enforces connection limits, header limits and timeouts, rejects malformed requests with JSON
// errors, and shuts down gracefully. Routing is left to a [Handler].
package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/logs"
	"holdfast/internal/platform/timing"
)

const (
	// readTimeout is the default of Limits.HeaderTimeout and Limits.RequestTimeout.
	readTimeout = 10 * time.Second

	// idleTimeout is how long a connection stays open between requests.
	idleTimeout = 2 * time.Minute

	// DefaultHeaderBytes is the default of Limits.HeaderBytes.
	DefaultHeaderBytes = 64 << 10

	// headerSlack is the number of bytes by which net/http lets a header exceed MaxHeaderBytes.
	headerSlack = 4 << 10
)

// Limits restrict the server resources that clients may use. A zero field selects the default, or
// no limit if there is no default.
type Limits struct {
	Connections           int // open connections in total
	ConnectionsPerAddress int // open connections per client address; see auth.ClientNetwork

	HeaderBytes    int           // size of a request header; default 64 KiB; must exceed 4 KiB
	HeaderTimeout  time.Duration // time to send the header or finish the TLS handshake; default 10 s
	RequestTimeout time.Duration // time to send the whole request; default 10 s
}

// Handler is an http.Handler that takes part in the startup and shutdown of a Server.
type Handler interface {
	http.Handler

	// Begin is called before the first request. Its arguments are the server's listen address and
	// its TLS configuration, which is nil without TLS.
	Begin(at net.Addr, secure *tls.Config)

	// Stop is called when shutdown starts, and must make waiting requests return. It may be called
	// more than once.
	Stop()

	// Finish waits for the connections that the handler has hijacked to close. If ctx is done
	// first, Finish closes them and returns ctx's error.
	Finish(ctx context.Context) error
}

// Server serves a Handler over HTTP/1 and HTTP/2.
type Server struct {
	// Rejections records what the limits reject. It may be nil, and must be set before serving.
	Rejections *rejections.Recorder

	handler     Handler
	http        *http.Server
	connections *Limiter
	limits      Limits
	log         *slog.Logger
	closing     sync.WaitGroup // closed connections that are still being checked for undelivered grants

	connectionLog logs.Throttle // throttles the warning about rejected connections
}

// New returns a Server for handler; call Serve or ServeTLS to start it. maxStreams limits the
// concurrent requests on one HTTP/2 connection.
func New(handler Handler, limits Limits, maxStreams int, logger *slog.Logger) *Server {
	limits.HeaderBytes = cmp.Or(limits.HeaderBytes, DefaultHeaderBytes)
	limits.HeaderTimeout = cmp.Or(limits.HeaderTimeout, readTimeout)
	limits.RequestTimeout = cmp.Or(limits.RequestTimeout, readTimeout)
	s := &Server{
		handler:     handler,
		connections: NewLimiter(limits.Connections, limits.ConnectionsPerAddress),
		limits:      limits,
		log:         logger,

		connectionLog: logs.Throttle{Interval: time.Minute},

		http: &http.Server{
			ReadHeaderTimeout: limits.HeaderTimeout,
			ReadTimeout:       limits.RequestTimeout,
			// WriteTimeout affects only HTTP/2. Over HTTP/1, conn.SetWriteDeadline ignores the
			// deadlines that net/http sets.
			WriteTimeout:   limits.RequestTimeout + WriteTimeout,
			IdleTimeout:    idleTimeout,
			MaxHeaderBytes: max(1, limits.HeaderBytes-headerSlack),
			ConnContext:    withConn,
			ErrorLog:       errorLog(logger),
			Protocols:      new(http.Protocols),

			DisableGeneralOptionsHandler: true, // net/http's own response to "OPTIONS *" is not JSON

			// Each waiting lock request occupies an HTTP/2 stream. With net/http's default of 250
			// streams per connection, waiting requests could use them all and block the client's
			// renewals.
			HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
		},
	}
	s.http.Handler = http.HandlerFunc(s.serveHTTP)
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// serveHTTP is the entry point for every request that net/http has parsed.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if pin := pinUnlock(r); pin != nil {
		defer pin.Release()
		r = r.WithContext(context.WithValue(r.Context(), pinKey{}, pin))
	}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok && c.tlsState != nil {
		r.TLS = c.tlsState
	}
	s.serveWithinLimits(w, r)
}

// errorLog returns the logger for net/http's connection errors. It is throttled, because a client
// can cause a log line with every connection that violates the HTTP/2 protocol.
func errorLog(logger *slog.Logger) *log.Logger {
	return log.New(logs.ThrottleWriter(slog.NewLogLogger(logger.Handler(), slog.LevelWarn).Writer()), "", 0)
}

// Serve accepts connections from l until Shutdown is called, and then returns nil. Requests may
// still be running at that point, so the caller must also wait for Shutdown to return.
func (s *Server) Serve(l net.Listener) error {
	s.handler.Begin(l.Addr(), nil)
	return s.serve(listener{s.limited(l), s.limits.HeaderBytes, &s.closing, s.Rejections})
}

// serve runs the HTTP server on l, whose connections must be of type *conn or *tlsConn.
func (s *Server) serve(l net.Listener) error {
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Shutdown stops the server gracefully. It stops accepting connections, interrupts waiting
// requests, and lets the other requests finish. If ctx is done first, Shutdown closes their
// connections and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.handler.Stop()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	// Closed connections may still be revoking their undelivered grants. Wait for them, but only
	// until ctx is done: the process may be killed soon afterwards, and the caller needs time to
	// close the store.
	_ = timing.Await(ctx, &s.closing)
	return errors.Join(err, s.handler.Finish(ctx))
}
