// Package delivery revokes grants whose responses did not reach their clients (rule 9). A client
// may close its connection just before the server responds, or while the server is suspended.
// Without a revocation, that client would own locks that it does not know about.
//
// A front end records each grant that it sends in the connection's [Ledger]. After the connection
// closes, the front end calls [hangup.Received] to learn how many bytes reached the client. It
// passes the grants beyond that offset to a [Revoker].
package delivery

import (
	"math"
	"net"
	"slices"

	"holdfast"
	"holdfast/internal/platform/hangup"
	"holdfast/internal/wire"
)

// Grant is a grant whose response has been sent or is about to be.
type Grant struct {
	UID     string
	Request wire.RequestID
	Tokens  []holdfast.Token
}

// Unsent is the placeholder for the end offset of a response that has not been completely written
// yet. See [Ledger.Add] and [Ledger.Sent].
const Unsent = math.MaxUint64

// Ledger tracks the grants on one connection that may not have reached the client. It is not safe
// for concurrent use. The zero value is ready to use.
type Ledger struct {
	entries []entry
	size    int // total number of tokens in entries
	// pruneAt is the size that the ledger must reach before Prune next asks the socket how many
	// bytes the client has acknowledged.
	pruneAt int
}

type entry struct {
	Grant
	end uint64 // total bytes written to the connection, up to the end of the grant's response
}

const (
	// minPruneAt is the smallest ledger that Prune works on. Pruning a smaller ledger is not worth
	// the two system calls that query the socket.
	minPruneAt = 32
	// pruneGrowth limits how often Prune asks the socket how many bytes the client has
	// acknowledged. After each query, the ledger must grow by this factor before the next. An
	// earlier query would remove few grants, because the most recent responses are usually still
	// unacknowledged.
	pruneGrowth = 8
	// maxReusedCap is the largest capacity that an empty ledger keeps for reuse.
	maxReusedCap = 256
)

// Add records the grants that were sent in one response. The end argument is the offset at which
// that response ends, counted in bytes from the start of the connection. If the response has not
// been completely written yet, pass Unsent and call [Ledger.Sent] later.
func (l *Ledger) Add(end uint64, grants ...Grant) {
	for _, g := range grants {
		l.entries = append(l.entries, entry{g, end})
		l.size += len(g.Tokens)
	}
}

// Sent sets the end offset of the last grant, which was added as Unsent.
func (l *Ledger) Sent(end uint64) {
	if n := len(l.entries); n > 0 {
		l.entries[n-1].end = end
	}
}

// Empty reports whether the ledger has no grants that could still be undelivered.
func (l *Ledger) Empty() bool { return len(l.entries) == 0 }

// Prune drops the grants that have reached the client. It does nothing while the ledger is small.
// The connection c must be open.
func (l *Ledger) Prune(c net.Conn) {
	if l.size < max(l.pruneAt, minPruneAt) {
		return
	}
	received, known := hangup.Acknowledged(c)
	if !known {
		received = hangup.Sent(c) // when in doubt, assume delivery and keep the locks
	}
	l.entries = slices.DeleteFunc(l.entries, func(a entry) bool {
		if a.end <= received {
			l.size -= len(a.Tokens)
		}
		return a.end <= received
	})
	if len(l.entries) == 0 && cap(l.entries) > maxReusedCap {
		l.entries = nil
	}
	l.pruneAt = pruneGrowth * l.size
}

// Undelivered empties the ledger and returns the grants whose responses did not completely reach
// the client. The argument is the number of bytes that the client has received.
func (l *Ledger) Undelivered(received uint64) []Grant {
	var lost []Grant
	for _, a := range l.entries {
		if a.end > received {
			lost = append(lost, a.Grant)
		}
	}
	*l = Ledger{}
	return lost
}
