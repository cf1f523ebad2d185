// Package httpserver accepts connections and reads HTTP requests from them, with or without TLS. It limits connections, headers
// and time, refuses malformed HTTP in JSON, and shuts down gracefully. It knows no routes: a [Handler] answers the requests.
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

	"holdfast/internal/platform/logs"
	"holdfast/internal/platform/timing"
)

const (
	// readTimeout is how long a client may take to send the header of a request, and the whole of it.
	readTimeout = 10 * time.Second

	// idleTimeout is how long a connection may carry no request.
	idleTimeout = 2 * time.Minute

	// DefaultHeader is the default of Limits.Header.
	DefaultHeaderBytes = 64 << 10

	// headerSlack is by how much net/http lets a header exceed MaxHeaderBytes.
	headerSlack = 4 << 10
)

// Limits limit the resources of a server that clients may use. Zero means no limit, unless a default is given.
type Limits struct {
	Connections           int // open at the same time
	ConnectionsPerAddress int // open at the same time from one address; see auth.ClientNetwork

	HeaderBytes    int           // bytes in the header of a request; 64 KiB by default, more than 4 KiB in any case
	HeaderTimeout  time.Duration // for a client to send the header, or to complete the TLS handshake; 10 s by default
	RequestTimeout time.Duration // for a client to send the whole request; 10 s by default
}

type Handler interface {
	http.Handler

	// Begin is called before the first request, with the address at which the server listens, and its TLS config or nil.
	Begin(at net.Addr, secure *tls.Config)

	// Stop ends the requests that wait. It may be called more than once.
	Stop()

	// Finish waits for the connections that the handler has hijacked. When ctx ends
	// first it closes them, and returns the error of ctx.
	Finish(ctx context.Context) error
}

type Server struct {
	handler     Handler
	http        *http.Server
	connections *Limiter
	limits      Limits
	log         *slog.Logger
	closing     sync.WaitGroup // connections whose clients may not have received an answer
}

// New returns a server that Serve starts. A client may have at most maxStreams requests open on one connection of HTTP/2.
func New(handler Handler, limits Limits, maxStreams int, logger *slog.Logger) *Server {
	limits.HeaderBytes = cmp.Or(limits.HeaderBytes, DefaultHeaderBytes)
	limits.HeaderTimeout = cmp.Or(limits.HeaderTimeout, readTimeout)
	limits.RequestTimeout = cmp.Or(limits.RequestTimeout, readTimeout)
	s := &Server{
		handler:     handler,
		connections: NewLimiter(limits.Connections, limits.ConnectionsPerAddress),
		limits:      limits,
		log:         logger,
		http: &http.Server{
			ReadHeaderTimeout: limits.HeaderTimeout,
			ReadTimeout:       limits.RequestTimeout,
			WriteTimeout:      limits.RequestTimeout + WriteTimeout, // over HTTP/2; see conn.SetWriteDeadline
			IdleTimeout:       idleTimeout,
			MaxHeaderBytes:    max(1, limits.HeaderBytes-headerSlack),
			ConnContext:       withConn,
			ErrorLog:          errorLog(logger),
			Protocols:         new(http.Protocols),

			DisableGeneralOptionsHandler: true, // its answer is not JSON

			// Each lock that waits occupies one. Beyond the 250 that net/http allows, even an extension would have to wait.
			HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
		},
	}
	s.http.Handler = http.HandlerFunc(s.serveHTTP)
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// serveHTTP handles every request that net/http has read.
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

// errorLog is where net/http logs failed connections. Its lines are throttled: a
// client can cause one with each connection that breaks the rules of HTTP/2.
func errorLog(logger *slog.Logger) *log.Logger {
	return log.New(logs.ThrottleWriter(slog.NewLogLogger(logger.Handler(), slog.LevelWarn).Writer()), "", 0)
}

// Serve accepts connections from l until Shutdown is called, and then returns nil.
// Requests may still be running at that moment: wait until Shutdown returns.
func (s *Server) Serve(l net.Listener) error {
	s.handler.Begin(l.Addr(), nil)
	return s.serve(listener{s.limited(l), s.limits.HeaderBytes, &s.closing})
}

// serve accepts connections from l, which must be of type conn or secureConn.
func (s *Server) serve(l net.Listener) error {
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Shutdown stops the server gracefully: it accepts no more connections, ends the requests that wait, and lets the others finish.
// When ctx ends first it closes their connections, and returns the error of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	s.handler.Stop()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	_ = timing.Await(ctx, &s.closing) // no longer: the process may be killed soon, and the store has to be closed before
	return errors.Join(err, s.handler.Finish(ctx))
}
