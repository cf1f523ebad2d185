/*
Package api is the HTTP API of a [holdfast.Service].

A [Handler] finds the route of a request in a table, checks whether the caller may
use it, and calls the function of the route. That reads the body or the query, calls
the service, and appends the answer to a buffer. The package deals with paths,
methods, headers and sizes. The other parts are elsewhere:

  - httpserver accepts connections and reads requests from them;
  - calls carries out lock, unlock, extend and check;
  - stream does so for the many calls of one WebSocket;
  - wire reads and writes JSON;
  - the service checks the values in a request.

# Clients that disconnect

net/http cancels the context of a request when the client closes the connection, but
only after the body has been read to its end. The service removes a request from the
queue when its context ends (rule 9). So a route reads the whole body first, and then
only has to pass the context on. A client may also close its sending side alone: all
requests that need not wait are answered, and a grant is revoked if its answer does not
arrive; see package delivery. After the body net/http also removes the read
deadline, so that a lock may wait for longer than a client may take to send a request.
*/
package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/http/stream"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/locks/storeapi"
)

// Options configure a Handler. The zero value is valid.
type Options struct {
	// DefaultExp is the time to live of holds if the request does not name one; zero means holdfast.DefaultExp.
	DefaultExp time.Duration

	// Ready returns an error if the service cannot serve at the moment, for /readyz. Nil means that it always can.
	Ready func(context.Context) error

	// Waits reports whether a server without a service waits for a node of its cluster. Nil means that it never does.
	WaitingForCluster func() bool

	// Backup writes the whole state, for /backup; nil if the store has no backups. An error before the first byte is answered as
	// a refusal; a later one aborts the answer.
	Backup func(context.Context, io.Writer) error

	// Cluster is the cluster of which the service is a node, or nil.
	Cluster Cluster

	// NonBlocking says that the service answers every call at once, except for locks that
	// are queued. A stream then needs no goroutine for each call.
	NonBlocking bool

	// BindGrace is how long after the end of a stream the holds that are bound to it are released; zero means DefaultBindGrace.
	BindGrace time.Duration

	// GracePeriod is how long a client that asks for it may lose its connection, as when a proxy reloads its
	// configuration, and keep its queue positions; zero means [storeapi.DefaultGracePeriod].
	GracePeriod time.Duration

	// Lost is the cause with which the contexts of calls end when their connection
	// fails, that is, when the client has not closed it; nil means that they end as if it had.
	FailureCause error

	// Hosts are names in the settings that may mean this server. Requests for them are accepted even if they are names of loopback.
	Hosts []string

	// ServiceName returns the name of the service, by which clients recognise a server of another one; "" if it is not known. Nil
	// means that it never is.
	ServiceName func() string

	Limits Limits

	// Keyring has the callers and their rights. Nil turns access control off.
	Keyring *auth.Keyring

	// Count counts holds and waiters, for /count; nil if the store cannot do so at little cost.
	Count func(context.Context) (holdfast.Count, error)

	// Logger receives panics, unexpected errors of the service, and audit lines (see package logs). Nil means slog.Default.
	Logger *slog.Logger

	// PassedOn means that requests come from other nodes, which have logged their audit lines already.
	Forwarded bool

	// RevokeLater revokes a grant whose answer could not be sent to the other node, but leaves its client time to ask again. Nil means
	// that requests come from clients, whose grants are revoked at once.
	RevokeLater func(uid string, tokens []holdfast.Token)

	// Internal has the handlers, by path, of requests that only nodes send to each other. They are not part of the API.
	Internal map[string]http.HandlerFunc

	// Metrics answers /metrics; nil if there are no metrics.
	Metrics http.Handler

	AccessLog bool
}

// DefaultBindGrace is the default of Options.BindGrace. Within that time a client can reconnect and keep its bound holds.
const DefaultBindGrace = 5 * time.Second

// Handler answers the requests that openapi.yaml describes. It is safe for concurrent use.
type Handler struct {
	service storeapi.Store
	options Options
	calls   *calls.Runner

	requests    *withdrawal.Registry // lock requests with an id
	withdrawals *withdrawal.Broadcaster

	origins    http.CrossOriginProtection
	onLoopback atomic.Bool // the server listens on loopback

	certificate atomic.Pointer[tls.Config] // nil without TLS
	attempts    auth.Attempts
	streaming   *httpserver.Limiter // connections of /stream and /events

	stopping context.Context // ends when the server stops; requests that wait then fail with its cause
	stop     context.CancelCauseFunc

	revoking          sync.WaitGroup       // see delivery.Revoker
	revokeUndelivered func(delivery.Grant) // revokes a grant whose answer the client has not received

	serving context.Context // ends when the server has stopped
	stopped context.CancelFunc

	streams      *stream.Server
	counters     *calls.Counters
	eventStreams atomic.Int64  // the number of open ones
	searching    chan struct{} // has an element while a search reads the table
}

// New returns the handler of a service. While the server is starting, the service may be
// nil: routes that need one then answer CodeUnavailable.
func New(service storeapi.Store, options Options) *Handler {
	options.DefaultExp = cmp.Or(options.DefaultExp, holdfast.DefaultExp)
	options.BindGrace = cmp.Or(options.BindGrace, DefaultBindGrace)
	options.GracePeriod = cmp.Or(options.GracePeriod, storeapi.DefaultGracePeriod)
	options.Logger = cmp.Or(options.Logger, slog.Default())
	options.Limits.Body = min(cmp.Or(options.Limits.Body, MaxBody), MaxBody)
	trusted := service
	if service != nil && options.Keyring != nil {
		service = auth.Guard(service)
	}
	h := &Handler{service: service, options: options, counters: calls.NewCounters(operations()...)}
	h.searching = make(chan struct{}, 1)
	h.streaming = httpserver.NewLimiter(0, options.Limits.StreamsPerAddress)
	h.stopping, h.stop = context.WithCancelCause(context.Background())
	h.serving, h.stopped = context.WithCancel(context.Background())
	revoker := &delivery.Revoker{Service: trusted, Stopping: h.stopping, Running: &h.revoking, Logger: options.Logger}
	h.calls = calls.New(service, calls.Options{
		Trusted: trusted, NonBlocking: options.NonBlocking, DefaultExp: options.DefaultExp, BindGrace: options.BindGrace,
		Limits: options.Limits.Calls, Logger: options.Logger, Stopping: h.stopping,
		Arrivals: httpserver.Arrivals, Revoke: revoker.Revoke,
	})
	h.requests = withdrawal.New(revoker.Revoke)
	h.withdrawals = withdrawal.NewBroadcaster(h.requests, trusted)
	h.revokeUndelivered = h.requests.RevokeUndelivered
	requests := h.requests
	if options.RevokeLater != nil {
		requests, h.revokeUndelivered = nil, func(g delivery.Grant) { options.RevokeLater(g.UID, g.Tokens) }
	}
	h.streams = stream.New(stream.Options{
		RevokeUndelivered: h.revokeUndelivered, Requests: requests,
		Calls: h.calls, Counters: h.counters, DisconnectCause: options.FailureCause,
		GracePeriod: options.GracePeriod, MaxMessage: options.Limits.Body, RequestsPerSecond: options.Limits.RequestsPerSecond,
	})
	return h
}

// errStopping is the answer to requests that wait when the server stops.
var errStopping = holdfast.Unavailable(nil, "the server is stopping; ask again")

// The answers to requests that need a service while there is none.
var (
	errStarting          = holdfast.Unavailable(nil, "the server is starting; ask again")
	errWaitingForCluster = noCluster("the server is starting: it waits for a node of its cluster; if there is no cluster yet, the node that --first-node names begins it once all servers in --join run")
)

func noCluster(message string) *holdfast.Error {
	e := holdfast.Unavailable(nil, "%s", message)
	e.NoCluster = true
	return e
}

func (h *Handler) startingError() error {
	if h.options.WaitingForCluster != nil && h.options.WaitingForCluster() {
		return errWaitingForCluster
	}
	return errStarting
}

// Stop ends all requests that wait, and later ones that would have to wait. It closes each stream after its last answer. Other
// requests are served as before. It may be called more than once.
func (h *Handler) Stop() { h.stop(errStopping) }

// Begin sets the address and the TLS config of the server. Without TLS, secure is nil.
func (h *Handler) Begin(at net.Addr, secure *tls.Config) {
	h.certificate.Store(secure)
	h.onLoopback.Store(certs.IsLoopbackAddr(at))
}

// Finish waits until all streams have ended, and leaves the bound holds to expire. When
// ctx ends first it closes the streams, and returns the error of ctx.
func (h *Handler) Finish(ctx context.Context) error {
	h.stopped()
	err := h.streams.Wait(ctx)
	h.calls.Close()
	h.revoking.Wait()
	return err
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if internal := h.options.Internal[r.URL.Path]; internal != nil {
		internal(w, r)
		return
	}
	x := newExchange(w, r)
	defer h.record(x)
	defer h.recoverPanic(x)
	if h.options.ServiceName != nil {
		if name := h.options.ServiceName(); name != "" {
			w.Header()[headerService] = []string{name}
		}
	}
	if r.Method != http.MethodPost { // caches do not keep the answer to a POST
		w.Header()["Cache-Control"] = noStore
	}
	if id := clientRequestID(r.Header); id != "" {
		x.setRequestID(id)
	} else if h.options.AccessLog {
		x.requestID()
	}
	err := h.serve(x)
	switch {
	case x.headerSent() && err != nil:
		x.outcome = calls.OutcomeDisconnected
		panic(http.ErrAbortHandler) // the answer has begun, and can only be aborted
	case x.headerSent():
	case err != nil:
		h.reject(x, err)
	default:
		x.write(http.StatusOK)
	}
}

func (h *Handler) serve(x *exchange) error {
	if len(x.request.TransferEncoding) > 0 {
		// A proxy may disagree with this server on where such a body ends, and then what follows could be part of it and not a
		// request (request smuggling). readBody keeps the connection if that is certain.
		x.unambiguouslyChunked = httpserver.IsUnambiguouslyChunked(x.request.Context(), x.request.Method)
		x.closeAfterResponse()
	}
	if err := h.checkHost(x); err != nil {
		return err
	}
	route, err := findRoute(x)
	if err != nil {
		return err
	}
	if err := h.checkOrigin(x.request, route.access); err != nil {
		return err
	}
	if err := h.authorize(x, route.access); err != nil {
		return err
	}
	if h.service == nil && route.access != accessPublic {
		return h.startingError()
	}
	if err := x.readQuery(route.query); err != nil {
		return err
	}
	return route.call(h, x)
}

// refuse writes err as a refusal. An unexpected error is logged.
func (h *Handler) reject(x *exchange, err error) {
	e, ok := errors.AsType[*holdfast.Error](err)
	if !ok {
		if x.request.Context().Err() != nil {
			// The client has disconnected. If this returned, net/http would send an empty
			// 200, and a client that has closed only its sending side would read it.
			panic(http.ErrAbortHandler)
		}
		e = calls.LogFailure(h.options.Logger, x.requestID(), x.request.Method, x.request.URL.Path, err)
	}
	x.writeError(e)
}

// recoverPanic logs a panic, and answers it with a refusal.
func (h *Handler) recoverPanic(x *exchange) {
	value := recover()
	if value == nil {
		return
	}
	if value == http.ErrAbortHandler {
		panic(value)
	}
	e := calls.LogPanic(h.options.Logger, x.requestID(), x.request.Method, x.request.URL.Path, value)
	if x.headerSent() {
		x.outcome = calls.OutcomeDisconnected
		panic(http.ErrAbortHandler) // the answer has begun, and can only be aborted
	}
	x.writeError(e)
}

// NewServer returns a server of handler. Serve starts it.
func NewServer(handler *Handler) *httpserver.Server {
	options := &handler.options
	return httpserver.New(handler, options.Limits.Server, stream.MaxInFlight, options.Logger)
}
