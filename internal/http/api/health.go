package api

import (
	"context"
	"errors"
	"net/http"

	"holdfast"
	"holdfast/internal/platform/stats"
)

// ping is GET /ping.
func (h *Handler) ping(x *exchange) error {
	x.contentType = typeText
	x.out = append(x.out, "pong"...)
	return nil
}

// healthz is GET /healthz: the process works, and need not be restarted.
func (h *Handler) healthz(x *exchange) error {
	x.out = append(x.out, `{"status":"ok"}`...)
	return nil
}

// readyz is GET /readyz: the server can serve requests.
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

// notReady returns the refusal of a server that cannot serve. Only authenticated callers
// get the reason: it may name internal machines, such as that of Redis.
func (h *Handler) notReady(x *exchange, err error) error {
	if h.options.Keyring != nil {
		if _, unknown := h.authenticate(x); unknown != nil {
			return holdfast.Unavailable(err, "not ready: the log of the server says why")
		}
	}
	if e, ok := errors.AsType[*holdfast.Error](err); ok && e.Code == holdfast.CodeUnavailable {
		return e
	}
	return holdfast.Unavailable(err, "not ready: %v", err)
}

type Stats struct {
	Requests []stats.Outcome

	EventStreams int // open answers of /events
	Streams      int // open connections of /stream
	InFlight     int // calls; 0 if they are not limited
	BoundHolds   int // holds that end with a connection of /stream
}

func (h *Handler) Stats() Stats {
	return Stats{
		Requests:     h.counters.Read(),
		EventStreams: int(h.eventStreams.Load()), Streams: h.streams.Count(),
		InFlight: h.calls.InFlight(), BoundHolds: h.calls.BoundHolds(),
	}
}

func (s Stats) Count() (n uint64) {
	for _, r := range s.Requests {
		n += r.Took.Count()
	}
	return n
}

// metrics is GET /metrics.
func (h *Handler) metrics(x *exchange) error {
	if h.options.Metrics == nil {
		return notFound(x.request.URL.Path)
	}
	x.status = http.StatusOK
	h.options.Metrics.ServeHTTP(x.writer, x.request)
	return nil
}
