package serve

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/http/api"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"

	locktable "holdfast/internal/locks/table"
)

// limitSettings holds the flags for resource limits. A zero value selects the default stated in the
// help text, or no limit if none is stated.
type limitSettings struct {
	MaxHolds         settings.Count `group:"limits" placeholder:"N" variable:"MAX_HOLDS" help:"Maximum number of held and awaited keys, across all owners."`
	MaxHoldsPerUID   settings.Count `group:"limits" name:"max-holds-per-uid" placeholder:"N" variable:"MAX_HOLDS_PER_UID" help:"Maximum number of held and awaited keys per uid."`
	MaxWaitersPerUID settings.Count `group:"limits" name:"max-waiters-per-uid" placeholder:"N" variable:"MAX_WAITERS_PER_UID" help:"Maximum number of waiting requests per uid."`
	MaxWaitersPerKey settings.Count `group:"limits" placeholder:"N" variable:"MAX_WAITERS_PER_KEY" help:"Maximum number of waiting requests per key."`

	MaxBody                  settings.PositiveSize `group:"limits" placeholder:"BYTES" variable:"MAX_BODY" help:"Maximum size of a request body or WebSocket message, in bytes or with a unit, up to 1MiB. (default 1048576)"`
	MaxKeys                  settings.Count        `group:"limits" placeholder:"N" variable:"MAX_KEYS" help:"Maximum number of keys in one lock or check request, up to 256. (default 256)"`
	MaxKeyLength             settings.PositiveSize `group:"limits" placeholder:"BYTES" variable:"MAX_KEY_LENGTH" help:"Maximum length of a key in a lock or check request in bytes, up to 512. (default 512)"`
	MaxHistory               settings.Size         `group:"limits" default:"16777216" placeholder:"BYTES" variable:"MAX_HISTORY" help:"Memory for the lock history, in bytes or with a unit such as MiB: at least 64KiB, or 0 to disable the history. (default ${default})"`
	MaxHeader                settings.PositiveSize `group:"limits" placeholder:"BYTES" variable:"MAX_HEADER" help:"Maximum size of the request headers, in bytes or with a unit, at least 8KiB. (default 65536)"`
	HeaderTimeout            time.Duration         `group:"limits" default:"10s" placeholder:"DURATION" variable:"HEADER_TIMEOUT" help:"Time allowed for the TLS handshake and the request headers, from 100ms to 1h. (default ${default})"`
	RequestTimeout           time.Duration         `group:"limits" default:"10s" placeholder:"DURATION" variable:"REQUEST_TIMEOUT" help:"Time allowed for a client to send a complete request, from 100ms to 1h. (default ${default})"`
	MaxConnections           settings.Count        `group:"limits" placeholder:"N" variable:"MAX_CONNECTIONS" help:"Maximum number of client connections. (default: the open file limit, minus up to 256 reserved for the store)"`
	MaxConnectionsPerAddress settings.Count        `group:"limits" placeholder:"N" variable:"MAX_CONNECTIONS_PER_ADDRESS" help:"Maximum number of connections per IPv4 address or IPv6 /64 network."`
	MaxStreamsPerAddress     settings.Count        `group:"limits" placeholder:"N" variable:"MAX_STREAMS_PER_ADDRESS" help:"Maximum number of /stream and /events connections per IPv4 address or IPv6 /64 network."`
	MaxStreamRate            settings.Count        `group:"limits" placeholder:"N" variable:"MAX_STREAM_RATE" help:"Maximum number of requests per second on one /stream connection."`
	MaxUnderWay              settings.Count        `group:"limits" placeholder:"N" variable:"MAX_UNDER_WAY" help:"Maximum number of in-flight requests, including waiting ones. At 75% of this number, the server rejects lock requests that ask to wait. Renewals and unlocks are rejected last."`
	MaxWait                  time.Duration         `group:"limits" placeholder:"DURATION" variable:"MAX_WAIT" help:"Maximum time that one plain HTTP lock request waits, from 1s to 24h. Set it below your proxy's timeout. A request that reaches this limit gets status 409, but briefly keeps its queue position so that the client can retry."`
	BusyPoll                 time.Duration         `group:"limits" default:"300us" placeholder:"DURATION" variable:"BUSY_POLL" help:"While only one connection is active, how long to poll it for the next message before sleeping. Polling trades CPU time for lower latency; 0 disables it. (default ${default})"`
}

func (l *limitSettings) storeLimits() locktable.Limits {
	return locktable.Limits{
		Holds: int(l.MaxHolds), HoldsOfUID: int(l.MaxHoldsPerUID),
		WaitersOfUID: int(l.MaxWaitersPerUID), WaitersOfKey: int(l.MaxWaitersPerKey),
	}
}

// minHistory is the smallest allowed history size, in bytes.
const minHistory = 64 << 10

// historyBytes returns the history size in the form that the stores expect, where a negative value
// disables the history.
func (l *limitSettings) historyBytes() int {
	if l.MaxHistory == 0 {
		return -1
	}
	return int(l.MaxHistory)
}

func (l *limitSettings) apiLimits() (api.Limits, error) {
	limits := api.Limits{
		Server: httpserver.Limits{
			Connections: cmp.Or(int(l.MaxConnections), defaultMaxConnections(openFileLimit())), ConnectionsPerAddress: int(l.MaxConnectionsPerAddress),
			HeaderBytes: int(l.MaxHeader), HeaderTimeout: l.HeaderTimeout, RequestTimeout: l.RequestTimeout,
		},
		Calls: calls.Limits{Keys: int(l.MaxKeys), Key: int(l.MaxKeyLength), MaxInFlight: int(l.MaxUnderWay), Wait: l.MaxWait},
		Body:  int(l.MaxBody), StreamsPerAddress: int(l.MaxStreamsPerAddress), RequestsPerSecond: int(l.MaxStreamRate),
	}
	problem := ""
	switch {
	case limits.Body > api.MaxBody:
		problem = fmt.Sprintf("--max-body (MAX_BODY): must be at most %d, not %d", api.MaxBody, limits.Body)
	case limits.Calls.Keys > holdfast.MaxKeys:
		problem = fmt.Sprintf("--max-keys (MAX_KEYS): must be at most %d, not %d", holdfast.MaxKeys, limits.Calls.Keys)
	case limits.Calls.Key > holdfast.MaxKey:
		problem = fmt.Sprintf("--max-key-length (MAX_KEY_LENGTH): must be at most %d, not %d", holdfast.MaxKey, limits.Calls.Key)
	case l.MaxHistory != 0 && l.MaxHistory < minHistory:
		problem = fmt.Sprintf("--max-history (MAX_HISTORY): must be 0 or at least %d, not %d", minHistory, l.MaxHistory)
	case limits.Server.HeaderBytes != 0 && limits.Server.HeaderBytes < minHeader:
		problem = fmt.Sprintf("--max-header (MAX_HEADER): must be at least %d, not %d", minHeader, limits.Server.HeaderBytes)
	case l.HeaderTimeout < 100*time.Millisecond || l.HeaderTimeout > time.Hour:
		problem = fmt.Sprintf("--header-timeout (HEADER_TIMEOUT): must be between 100ms and 1h, not %s", l.HeaderTimeout)
	case l.RequestTimeout < 100*time.Millisecond || l.RequestTimeout > time.Hour:
		problem = fmt.Sprintf("--request-timeout (REQUEST_TIMEOUT): must be between 100ms and 1h, not %s", l.RequestTimeout)
	case l.MaxWait != 0 && (l.MaxWait < time.Second || l.MaxWait > holdfast.MaxWait):
		problem = fmt.Sprintf("--max-wait (MAX_WAIT): must be between 1s and %s, not %s", holdfast.MaxWait, l.MaxWait)
	default:
		return limits, nil
	}
	return limits, exit.UsageError(problem)
}

// defaultMaxConnections derives the connection limit from the given limit on open files. It
// reserves some file descriptors for the store and for peer connections. A result of zero means no
// limit.
func defaultMaxConnections(files uint64) int {
	const reserved = 256
	if files > math.MaxInt32 {
		return 0
	}
	return int(files - min(reserved, files/2))
}

// minHeader is the smallest allowed header limit, in bytes. Proxies and browsers need this much.
const minHeader = 8 << 10
