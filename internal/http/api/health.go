package api

import (
	"context"
	"errors"
	"net/http"

	"holdfast"
	"holdfast/internal/platform/stats"
	"holdfast/internal/wire/messages"
)

// ping handles GET /ping.
func (h *Handler) ping(x *exchange) error {
	x.contentType = typeText
	x.out = append(x.out, "pong"...)
	return nil
}

// healthz handles GET /healthz, the liveness probe. It succeeds as long as the process can respond.
func (h *Handler) healthz(x *exchange) error {
	x.out = append(x.out, `{"status":"ok"}`...)
	return nil
}

// readyz handles GET /readyz, the readiness probe. It succeeds if the server can serve lock
// requests.
func (h *Handler) readyz(x *exchange) error {
	if h.stopping.Err() != nil {
		return context.Cause(h.stopping)
	}
	if h.service == nil {
		return h.startingError()
	}
	if h.options.Ready != nil {
		if err := h.options.Ready(x.request.Context()); err != nil {
			return h.notReady(x, err)
		}
	}
	x.out = append(x.out, `{"status":"ready"}`...)
	return nil
}

// notReady converts the result of Options.Ready to an error response. Only authenticated callers
// see the reason, because it may name internal hosts such as the Redis server.
func (h *Handler) notReady(x *exchange, err error) error {
	if h.options.Keyring != nil {
		if _, unknown := h.authenticate(x); unknown != nil {
			return messages.NotReady(err, "see the server log for the reason")
		}
	}
	if e, ok := errors.AsType[*holdfast.Error](err); ok && e.Code == holdfast.CodeUnavailable {
		return e
	}
	return messages.NotReady(err, err.Error())
}

// Stats is a snapshot of a Handler's request metrics.
type Stats struct {
	Requests []stats.Outcome

	EventStreams int // open /events responses
	Streams      int // open /stream connections
	InFlight     int // calls in flight; counted only if MaxInFlight is set, and 0 otherwise
	BoundHolds   int // holds bound to a /stream connection
}

// Stats returns the current request metrics.
func (h *Handler) Stats() Stats {
	return Stats{
		Requests:     h.counters.Read(),
		EventStreams: int(h.eventStreams.Load()), Streams: h.streams.Count(),
		InFlight: h.calls.InFlight(), BoundHolds: h.calls.BoundHolds(),
	}
}

// Count returns the total number of completed requests.
func (s Stats) Count() (n uint64) {
	for _, r := range s.Requests {
		n += r.Took.Count()
	}
	return n
}

// metrics handles GET /metrics.
func (h *Handler) metrics(x *exchange) error {
	if h.options.Metrics == nil {
		return notFound(x.request.URL.Path)
	}
	x.status = http.StatusOK
	h.options.Metrics.ServeHTTP(x.writer, x.request)
	return nil
}
