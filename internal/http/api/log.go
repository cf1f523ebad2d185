package api

import (
	"log/slog"
	"net/http"
	"time"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/logs"
)

// record counts a request, and writes its line in the access log.
func (h *Handler) record(x *exchange) {
	switch {
	case !x.headerSent():
		x.outcome = calls.OutcomeDisconnected
	case x.outcome == "":
		x.outcome = calls.OutcomeOK
	}
	took := time.Since(x.began)
	h.counters.Count(x.operation, x.outcome, took)
	if h.options.AccessLog {
		h.logAccess(x, took)
	}
}

// logAccess writes the line of the access log. It has the route, not the path: keys do not belong into logs.
func (h *Handler) logAccess(x *exchange, took time.Duration) {
	path := ""
	if x.route != nil {
		path = x.route.path
	}
	h.options.Logger.LogAttrs(x.request.Context(), slog.LevelInfo, "request",
		slog.String("method", truncateMethod(x.request.Method)),
		slog.String("route", path),
		slog.Int("status", x.status),
		slog.String("outcome", x.outcome),
		slog.Float64("ms", float64(took.Microseconds())/1000),
		slog.String("request_id", x.id),
		slog.String("remote", x.request.RemoteAddr))
}

// shortened cuts a method at the length of the longest valid one. A client can send any text.
func truncateMethod(method string) string { return method[:min(len(method), len(http.MethodOptions))] }

// audit logs an audit line (see logs.Audit) with the caller. For requests that another
// node has passed on, that node has logged one.
func (h *Handler) audit(x *exchange, action string, attrs ...slog.Attr) {
	if !h.options.Forwarded {
		logs.Audit(h.options.Logger, action, append([]slog.Attr{callerAttr(x)}, attrs...)...)
	}
}

// callerAttr is everything that is known about the caller. Requests with an audit line have no uid.
func callerAttr(x *exchange) slog.Attr {
	known := []slog.Attr{
		slog.String("remote", x.request.RemoteAddr),
		slog.String("request_id", x.requestID()),
	}
	if x.caller != nil {
		known = append(known, slog.String("name", x.caller.Name()))
	}
	return slog.GroupAttrs("by", known...)
}

// auditForce logs a forced release, unless it has certainly failed.
func (h *Handler) auditForce(x *exchange, req holdfast.ForceRequest, released []holdfast.Released, err error) {
	if storeapi.HadNoEffect(err) {
		return
	}
	const shown = 32 // holds in the line: a key may have very many
	if released == nil {
		released = []holdfast.Released{} // an array in JSON, too
	}
	h.audit(x, "force",
		slog.String("key", req.Key),
		slog.String("reason", req.Reason),
		slog.Bool("certain", err == nil),
		slog.Int("holds", len(released)),
		slog.Any("released", released[:min(len(released), shown)]))
}
