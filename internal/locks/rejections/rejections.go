// Package rejections counts and logs the valid requests that a server does not serve, so that an
// operator can see why. It also notices clients that are locked out by their credentials. The server
// that the client contacted records each rejection, on either port.
package rejections

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/logs"
)

// Reason says why a request was rejected. Its values appear in the log and as metric labels, so they
// must not change. A reason that starts with "max_" is the name of a setting.
type Reason string

// These reasons concern a resource that all clients share.
const (
	MaxHolds         Reason = "max_holds"
	MaxWaitersPerKey Reason = "max_waiters_per_key"
	MaxUnderWay      Reason = "max_under_way"
	MaxConnections   Reason = "max_connections"
	OpenFiles        Reason = "open_files"  // the process has no file descriptor for a new connection
	Unavailable      Reason = "unavailable" // the store cannot serve the request
)

// These reasons concern only the client that was rejected.
const (
	MaxHoldsPerUID           Reason = "max_holds_per_uid"
	MaxWaitersPerUID         Reason = "max_waiters_per_uid"
	MaxConnectionsPerAddress Reason = "max_connections_per_address"
	MaxStreamsPerAddress     Reason = "max_streams_per_address"
	MaxStreamRate            Reason = "max_stream_rate"
	StreamBacklog            Reason = "stream_backlog" // one WebSocket has too many requests in flight
	RequestSize              Reason = "request_size"
	RequestTimeout           Reason = "request_timeout"
	Unsupported              Reason = "unsupported" // a Redis command exceeds a fixed limit, or needs a missing feature
	Contention               Reason = "contention"  // a Redis command kept losing to other writers
	SlowReader               Reason = "slow_reader" // a Redis client does not read its replies or messages
)

// Reasons lists every Reason.
var Reasons = []Reason{
	MaxHolds, MaxWaitersPerKey, MaxUnderWay, MaxConnections, OpenFiles, Unavailable,
	MaxHoldsPerUID, MaxWaitersPerUID, MaxConnectionsPerAddress, MaxStreamsPerAddress, MaxStreamRate, StreamBacklog,
	RequestSize, RequestTimeout, Unsupported, Contention, SlowReader,
}

var tableLimits = map[string]Reason{
	table.LimitHolds:        MaxHolds,
	table.LimitHoldsOfUID:   MaxHoldsPerUID,
	table.LimitWaitersOfUID: MaxWaitersPerUID,
	table.LimitWaitersOfKey: MaxWaitersPerKey,
}

// OfTableLimit returns the reason for a message from [table.Limits.ExceededMessage], or "" for any
// other message. Only the message identifies the limit after a leader has sent it to a follower.
func OfTableLimit(message string) Reason {
	name, _, _ := strings.Cut(message, ": ")
	return tableLimits[name]
}

// logInterval is the shortest time between two log lines about the same reason.
const logInterval = time.Minute

// maxBurstPause is the longest time between two rejections of one burst.
const maxBurstPause = 5 * time.Second

// Recorder records rejections. It is safe for concurrent use. A nil Recorder records nothing.
type Recorder struct {
	log     *slog.Logger
	began   time.Time
	tallies map[Reason]*tally // the map itself never changes

	unauthenticated, forbidden *denials
}

type tally struct {
	count  atomic.Uint64
	last   atomic.Int64 // time from Recorder.began to the last rejection
	burst  atomic.Int64 // time from Recorder.began to the first rejection of the latest burst
	logged logs.Throttle
}

// NewRecorder returns a Recorder that writes to log.
func NewRecorder(log *slog.Logger) *Recorder {
	r := &Recorder{log: log, began: time.Now(), tallies: map[Reason]*tally{}, unauthenticated: newDenials(), forbidden: newDenials()}
	for _, reason := range Reasons {
		r.tallies[reason] = &tally{logged: logs.Throttle{Interval: logInterval}}
	}
	return r
}

// Count counts a rejection that the caller logs itself.
func (r *Recorder) Count(reason Reason) {
	if r == nil {
		return
	}
	t := r.tallies[reason]
	now := int64(time.Since(r.began))
	previous := t.last.Swap(now)
	if t.count.Load() == 0 || time.Duration(now-previous) > maxBurstPause {
		t.burst.Store(now)
	}
	t.count.Add(1)
}

// Record counts a rejection, and logs it unless the same reason was logged recently. The address is
// the client's, or "" if it is unknown. The detail must not contain a secret.
func (r *Recorder) Record(reason Reason, address, detail string) {
	if r == nil {
		return
	}
	r.Count(reason)
	if t := r.tallies[reason]; t.logged.Allow() {
		r.log.Warn("rejecting requests", "reason", string(reason), "detail", detail, "address", address, "total", t.count.Load())
	}
}

// RecordError records an error response if it reports a limit of the lock table, a size limit or an
// unavailable store. The code that enforces any other limit calls [Recorder.Record] itself.
func (r *Recorder) RecordError(e *holdfast.Error, address string) {
	var reason Reason
	switch e.Code {
	case holdfast.CodeLimit:
		reason = OfTableLimit(e.Message)
	case holdfast.CodeTooLarge:
		reason = RequestSize
	case holdfast.CodeUnavailable:
		reason = Unavailable
	}
	if reason != "" {
		r.Record(reason, address, e.Message)
	}
}

// Stats describes the rejections for one reason since the server started.
type Stats struct {
	Reason Reason
	Count  uint64
	Age    time.Duration // time since the last rejection; meaningless if Count is 0
	Lasted time.Duration // time from the first to the last rejection of the latest burst
}

// Stats returns an entry for each of [Reasons].
func (r *Recorder) Stats() []Stats {
	all := make([]Stats, len(Reasons))
	for i, reason := range Reasons {
		t := r.tallies[reason]
		count, last := t.count.Load(), time.Duration(t.last.Load())
		all[i] = Stats{reason, count, time.Since(r.began) - last, last - time.Duration(t.burst.Load())}
	}
	return all
}
