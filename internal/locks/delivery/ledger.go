// Package delivery revokes grants whose answers did not reach their clients (rule 9). A client may close its connection
// while the server is about to answer, or is suspended, and then has locks that it does not know of.
//
// A front end adds each grant that it answers to the [Ledger] of the connection. When the connection has ended, it asks
// [hangup.Received] what has arrived, and gives all other grants to a [Revoker].
package delivery

import (
	"math"
	"net"
	"slices"

	"holdfast"
	"holdfast/internal/platform/hangup"
	"holdfast/internal/wire"
)

// Grant is a grant that was answered, or is about to be.
type Grant struct {
	UID     string
	Request wire.RequestID
	Tokens  []holdfast.Token
}

// Unsent is the end of an answer that was not sent, or not completely.
const Unsent = math.MaxUint64

// Ledger has the grants of one connection that the client may not know of. The zero value is ready for use.
type Ledger struct {
	entries []entry
	size    int // the number of their tokens
	pruneAt int // the size at which Prune asks the system
}

type entry struct {
	Grant
	end uint64 // how many bytes the client must have received to know of the grant, of all that were sent to it
}

const (
	minPruneAt   = 32  // the minimum of Ledger.full: to ask takes two system calls
	pruneGrowth  = 8   // how many times as many grants there may be when Prune asks again: the last answers have not arrived yet
	maxReusedCap = 256 // the maximum length of an empty list whose memory is used again
)

// Add adds grants, and the end of their answer: the number of bytes that the server has sent up to there, or Unsent.
func (l *Ledger) Add(end uint64, grants ...Grant) {
	for _, g := range grants {
		l.entries = append(l.entries, entry{g, end})
		l.size += len(g.Tokens)
	}
}

// Sent sets the end of the last answer, which was Unsent.
func (l *Ledger) Sent(end uint64) {
	if n := len(l.entries); n > 0 {
		l.entries[n-1].end = end
	}
}

// Empty reports whether the client knows of all grants.
func (l *Ledger) Empty() bool { return len(l.entries) == 0 }

// Prune forgets the grants that have reached the client, if there are many. c must be open.
func (l *Ledger) Prune(c net.Conn) {
	if l.size < max(l.pruneAt, minPruneAt) {
		return
	}
	received, known := hangup.Acknowledged(c)
	if !known {
		received = hangup.Sent(c) // in doubt the locks stay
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

// Undelivered empties the ledger, and returns the grants whose answers end after that number of bytes.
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
