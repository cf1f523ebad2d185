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
	MaxHolds         settings.Count `group:"limits" placeholder:"N" variable:"MAX_HOLDS" help:"Holds and awaited keys of all owners."`
	MaxHoldsPerUID   settings.Count `group:"limits" name:"max-holds-per-uid" placeholder:"N" variable:"MAX_HOLDS_PER_UID" help:"Holds and awaited keys of one uid."`
	MaxWaitersPerUID settings.Count `group:"limits" name:"max-waiters-per-uid" placeholder:"N" variable:"MAX_WAITERS_PER_UID" help:"Waiting requests of one uid."`
	MaxWaitersPerKey settings.Count `group:"limits" placeholder:"N" variable:"MAX_WAITERS_PER_KEY" help:"Waiting requests for one key."`

	MaxBody                  settings.Count `group:"limits" placeholder:"BYTES" variable:"MAX_BODY" help:"Bytes in the body of a request or a message of a stream, at most 1048576. (default 1048576)"`
	MaxKeys                  settings.Count `group:"limits" placeholder:"N" variable:"MAX_KEYS" help:"Keys in a request to lock or check, at most 256. (default 256)"`
	MaxKeyLength             settings.Count `group:"limits" placeholder:"BYTES" variable:"MAX_KEY_LENGTH" help:"Bytes in a key to lock or check, at most 512. (default 512)"`
	MaxHistory               settings.Size  `group:"limits" default:"16777216" placeholder:"BYTES" variable:"MAX_HISTORY" help:"Bytes for the history of past locks, at least 65536; 0 for none. (default ${default})"`
	MaxHeader                settings.Count `group:"limits" placeholder:"BYTES" variable:"MAX_HEADER" help:"Bytes in the header of a request, at least 8192. (default 65536)"`
	HeaderTimeout            time.Duration  `group:"limits" default:"10s" placeholder:"DURATION" variable:"HEADER_TIMEOUT" help:"Time for a client to complete the TLS handshake and to send a header. (default ${default})"`
	RequestTimeout           time.Duration  `group:"limits" default:"10s" placeholder:"DURATION" variable:"REQUEST_TIMEOUT" help:"Time for a client to send a whole request. (default ${default})"`
	MaxConnections           settings.Count `group:"limits" placeholder:"N" variable:"MAX_CONNECTIONS" help:"Connections. (default: the limit on open files minus those of the store)"`
	MaxConnectionsPerAddress settings.Count `group:"limits" placeholder:"N" variable:"MAX_CONNECTIONS_PER_ADDRESS" help:"Connections from one address or one /64 network of IPv6."`
	MaxStreamsPerAddress     settings.Count `group:"limits" placeholder:"N" variable:"MAX_STREAMS_PER_ADDRESS" help:"Connections of /stream and /events from one address or one /64 network of IPv6."`
	MaxStreamRate            settings.Count `group:"limits" placeholder:"N" variable:"MAX_STREAM_RATE" help:"Requests per second on a connection of /stream."`
	MaxUnderWay              settings.Count `group:"limits" placeholder:"N" variable:"MAX_UNDER_WAY" help:"Concurrent requests, including waiting ones. From three quarters of it, new requests that would wait are refused; extensions and unlocks are refused last."`
	MaxWait                  time.Duration  `group:"limits" placeholder:"DURATION" variable:"MAX_WAIT" help:"How long a lock waits in one plain HTTP request, for proxies with a timeout. A longer wait ends with status 409, and its queue position is reserved for a moment."`
	BusyPoll                 time.Duration  `group:"limits" default:"300us" placeholder:"DURATION" variable:"BUSY_POLL" help:"How long the server polls for the next message of the only busy connection before it sleeps; 0 for never. (default ${default})"`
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

// defaultMaxConnections derives the connection limit from files, the limit on open files. It
// reserves descriptors for the store and for peer connections. A result of zero means no limit.
func defaultMaxConnections(files uint64) int {
	const reserved = 256
	if files > math.MaxInt32 {
		return 0
	}
	return int(files - min(reserved, files/2))
}

// minHeader is the smallest allowed header limit, in bytes. Proxies and browsers need this much.
const minHeader = 8 << 10
