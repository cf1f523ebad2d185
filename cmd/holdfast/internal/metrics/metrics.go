package metrics

import (
	"context"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"holdfast/internal/access/certs"
	"holdfast/internal/http/api"
	"holdfast/internal/platform/stats"
	"holdfast/internal/redis/redisapi"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisstore"
)

// timeout limits the time in which a scrape reads values from the store.
const timeout = 2 * time.Second

var (
	buildInfo = gauge("build_info", "1; the labels are the versions of Holdfast and Go.", "version", "goversion")
	storeInfo = gauge("store_info", "1; the label is the store: memory, raft or redis.", "store")
	ready     = gauge("ready", "1 if this server can serve, 0 if not.")

	droppedLines = counter("log_lines_dropped_total", "Log lines that were dropped because nothing read them.")

	certificates = gauge("certificate_expiry_timestamp_seconds", "When the certificate in a file expires, in seconds since 1970.", "file")
	renewals     = gauge("certificate_renewal_timestamp_seconds", "When the certificate in a file should have been renewed, in seconds since 1970.", "file")

	requests     = histogram("request_duration_seconds", "Duration of requests, by operation and outcome.", "operation", "outcome")
	eventStreams = gauge("event_streams", "Clients that receive events.")
	streams      = gauge("stream_connections", "Connections of /stream.")

	holds        = gauge("holds", "Current holds.")
	waiters      = gauge("waiters", "Waiting requests.")
	oldestWaiter = gauge("oldest_waiter_seconds", "Time that the oldest waiting request has waited.")
	grants       = counter("grants_total", "Granted requests.")
	extensions   = counter("extensions_total", "Holds whose time to live was renewed.")
	releases     = counter("releases_total", "Holds that were unlocked, or revoked because the grant could not be delivered.")
	expiries     = counter("expiries_total", "Holds that expired.")
	forced       = counter("forced_releases_total", "Holds that were released by force.")
	deadlocks    = counter("deadlocks_total", "Requests that were refused because of a deadlock.")
	waited       = histogram("wait_duration_seconds", "Time that requests waited in the queue, by whether they were granted or left.", "outcome")
	prefixWaited = histogram("prefix_wait_duration_seconds", "Time that requests waited for a key with one of the prefixes of --metrics-prefix.", "prefix")
	held         = histogram("hold_duration_seconds", "Time from the grant of a hold to its end.")

	raftLeader    = gauge("raft_leader", "1 if this node leads, 0 if not.")
	raftTerm      = gauge("raft_term", "Current raft term of this node.")
	raftCommitted = gauge("raft_committed_index", "Last log entry known to be on a majority of disks.")
	raftApplied   = gauge("raft_applied_index", "Last log entry applied to the lock table of this node.")
	raftRefused   = gauge("raft_connections_refused", "1 if new connections to other nodes fail while old ones go on, 0 if not.")
	raftVoters    = gauge("raft_voters", "Voters of the cluster.")
	raftAway      = gauge("raft_voters_away", "Voters of the cluster that do not answer this node.")
	raftLeft      = gauge("raft_voter_left_timestamp_seconds", "When a voter that does not answer this node has left.", "node")
	raftChanges   = counter("raft_leader_changes_total", "Changes of the leader that this node has seen, including its loss.")
	raftEntries   = counter("raft_entries_total", "Log entries written by this node.")
	raftFsync     = histogram("raft_fsync_duration_seconds", "Duration of writes to the log, including fsync.")
	raftCommands  = histogram("raft_commands_per_entry", "Commands per log entry that this node proposed.")

	redisTrips = histogram("redis_round_trip_duration_seconds", "Round-trip time of scripts in Redis, by whether it answered.", "outcome")
	redisFull  = gauge("redis_full", "1 if Redis has reached its maxmemory and new holds are refused, 0 if not.")

	redisCommands = histogram("redis_command_duration_seconds", "Duration of commands of Redis clients, by command and outcome.", "command", "outcome")
	redisClients  = gauge("redis_client_connections", "Open connections of Redis clients.")
)

// Set has all metrics of /metrics. A new set has those of every process. Its methods add others,
// which are read at each scrape. It is safe for concurrent use.
type Set struct {
	registry *prometheus.Registry
	http.Handler
}

func New(version, store string) *Set {
	registry := prometheus.NewRegistry()
	s := &Set{registry, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})}
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.add(func(to sink) {
		to.value(buildInfo, 1, version, runtime.Version())
		to.value(storeInfo, 1, store)
	})
	return s
}

// Ready adds the metric that says whether the server can serve.
func (s *Set) Ready(why func(context.Context) error) {
	s.add(func(to sink) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		to.truth(ready, why(ctx) == nil)
	})
}

func (s *Set) Log(dropped func() uint64) {
	s.add(func(to sink) { to.count(droppedLines, dropped()) })
}

// Certificates adds when the server's certificates expire, and should have been renewed, by file.
func (s *Set) Certificates(read func() map[string]certs.Expiry) {
	s.add(func(to sink) {
		for file, expiry := range read() {
			to.value(certificates, float64(expiry.At.Unix()), file)
			to.value(renewals, float64(expiry.Renewal.Unix()), file)
		}
	})
}

// Requests adds the metrics of HTTP requests.
func (s *Set) Requests(read func() api.Stats) {
	s.add(func(to sink) {
		now := read()
		for _, r := range now.Requests {
			to.seconds(requests, r.Took, r.Operation, r.Outcome)
		}
		to.value(eventStreams, float64(now.EventStreams))
		to.value(streams, float64(now.Streams))
	})
}

// Locks adds the metrics of locks. If read fails, the values from the store are missing.
func (s *Set) Locks(read func(context.Context) (stats.Locks, error)) {
	s.add(func(to sink) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		now, err := read(ctx)
		if err == nil {
			to.value(holds, float64(now.Holds))
			to.value(waiters, float64(now.Waiters))
		}
		to.value(oldestWaiter, now.OldestWaiter.Seconds())
		to.count(grants, now.Grants.Load())
		to.count(extensions, now.Extensions.Load())
		to.count(releases, now.Releases.Load())
		to.count(expiries, now.Expiries.Load())
		to.count(forced, now.Forced.Load())
		to.count(deadlocks, now.Deadlocks.Load())
		to.seconds(waited, now.Waited.Read(), "granted")
		to.seconds(waited, now.Abandoned.Read(), "left")
		for _, waits := range now.ByPrefix.All() {
			to.seconds(prefixWaited, waits.Waited.Read(), waits.Prefix)
		}
		to.seconds(held, now.Held.Read())
	})
}

func (s *Set) Raft(read func() raftstore.Stats) {
	s.add(func(to sink) {
		now := read()
		to.truth(raftLeader, now.Leader)
		to.value(raftTerm, float64(now.Term))
		to.value(raftCommitted, float64(now.Committed))
		to.value(raftApplied, float64(now.Applied))
		to.truth(raftRefused, now.Refused)
		to.value(raftVoters, float64(now.Voters))
		to.value(raftAway, float64(len(now.Unreachable)))
		for _, away := range now.Unreachable {
			to.value(raftLeft, float64(away.Since.Unix()), away.Node)
		}
		to.count(raftChanges, now.LeaderChanges)
		to.count(raftEntries, now.Entries)
		to.seconds(raftFsync, now.Write)
		to.distribution(raftCommands, now.Commands, 1)
	})
}

func (s *Set) Redis(read func() redisstore.Stats) {
	s.add(func(to sink) {
		now := read()
		to.seconds(redisTrips, now.Answered, "answered")
		to.seconds(redisTrips, now.Failed, "failed")
		to.truth(redisFull, now.Full)
	})
}

func (s *Set) RedisClients(read func() redisapi.Stats) {
	s.add(func(to sink) {
		now := read()
		for _, c := range now.Commands {
			to.seconds(redisCommands, c.Took, strings.ToLower(c.Operation), c.Outcome)
		}
		to.value(redisClients, float64(now.Connections))
	})
}
