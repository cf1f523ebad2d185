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

// record adds a finished request to the metrics and to the access log.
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

// logAccess writes an access log entry. It logs the route pattern instead of the path, to keep keys
// out of the log.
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

// truncateMethod shortens an HTTP method to the length of the longest valid one, so that a client
// cannot fill the log with arbitrary text.
func truncateMethod(method string) string { return method[:min(len(method), len(http.MethodOptions))] }

// audit writes an audit log entry (see logs.Audit) that identifies the caller. It skips forwarded
// requests, which the forwarding node logs.
func (h *Handler) audit(x *exchange, action string, attrs ...slog.Attr) {
	if !h.options.Forwarded {
		logs.Audit(h.options.Logger, action, append([]slog.Attr{callerAttr(x)}, attrs...)...)
	}
}

// callerAttr returns the audit log attributes that identify the caller: its address, the request ID
// and its authenticated name, if any. There is no uid attribute, because audited requests come from
// administrators, not from lock owners.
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

// auditForce writes an audit log entry for a forced release, unless the release is known to have
// had no effect.
func (h *Handler) auditForce(x *exchange, req holdfast.ForceRequest, released []holdfast.Released, err error) {
	if storeapi.HadNoEffect(err) {
		return
	}
	const shown = 32 // holds per log entry; a key may have many more
	if released == nil {
		released = []holdfast.Released{} // log [] instead of null
	}
	h.audit(x, "force",
		slog.String("key", req.Key),
		slog.String("reason", req.Reason),
		slog.Bool("certain", err == nil),
		slog.Int("holds", len(released)),
		slog.Any("released", released[:min(len(released), shown)]))
}
