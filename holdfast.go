package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"
	"time"
)

// Limits on requests. Sizes are in bytes of UTF-8.
const (
	MaxUID      = 256            // bytes in a uid
	MaxKey      = 512            // bytes in a key
	MaxKeys     = 256            // different keys, or tokens, in a request
	MaxNote     = 1024           // bytes in a note or in a reason
	MaxLimit    = 1_000_000      // the highest limit on shared holds
	MaxExp      = 24 * time.Hour // time to live of a hold
	MaxWait     = 24 * time.Hour // time in the queue
	MaxPage     = 1000           // locks in a page of a list
	MaxBlockers = 32             // blockers in a refusal
	MaxWithin   = 16             // different uids in LockRequest.Within

	DefaultExp  = time.Second // time to live of a hold if the request does not set one
	DefaultPage = 100         // locks in a page of a list if the request does not set a limit

	// VersionEnd is greater than every version. Many JSON parsers read a number
	// as an IEEE 754 double, which is exact for whole numbers up to this value.
	VersionEnd = 1 << 53
)

// Mode says which other holds a key can have at the same time.
type Mode uint8

const (
	Exclusive Mode = iota // no other hold
	Shared                // other shared holds
)

// String returns the name of the mode in JSON.
func (m Mode) String() string {
	switch m {
	case Exclusive:
		return "exclusive"
	case Shared:
		return "shared"
	}
	return fmt.Sprintf("Mode(%d)", uint8(m))
}

// MarshalText returns the name of the mode. An unknown mode is an error.
func (m Mode) MarshalText() ([]byte, error) {
	if m > Shared {
		return nil, fmt.Errorf("no such mode: %d", uint8(m))
	}
	return []byte(m.String()), nil
}

// UnmarshalText reads the name of a mode. An empty text is an error.
func (m *Mode) UnmarshalText(text []byte) error {
	switch string(text) {
	case "exclusive":
		*m = Exclusive
	case "shared":
		*m = Shared
	default:
		return fmt.Errorf(`mode must be "exclusive" or "shared"`)
	}
	return nil
}

// Ask is the part of a request for one key.
//
// Limit is for Shared only. The request is granted while fewer than Limit other
// owners hold the key; zero means no limit. Only the grant depends on it: later
// requests with a lower limit do not end a hold.
type Ask struct {
	Key   string
	Mode  Mode
	Limit int
}

// Keys returns an exclusive Ask for each key.
func Keys(keys ...string) []Ask {
	asks := make([]Ask, len(keys))
	for i, key := range keys {
		asks[i].Key = key
	}
	return asks
}

// Token identifies one hold. The owner keeps it, unlocks with it, and sends it
// to the resource that the key guards.
type Token struct {
	Key     string `json:"key"`
	Version uint64 `json:"version"`
}

// Hold is the lock of one owner on one key. Version is the version of the grant
// that created or upgraded it. Exp is its full time to live, not the time left.
type Hold struct {
	Key     string
	UID     string
	Mode    Mode
	Limit   int
	Version uint64
	Exp     time.Duration
	Note    string
}

// Covers reports whether the hold includes the given mode. A request of its owner
// for that mode then only extends the hold (rule 4). Limits do not matter, since
// they only restrict the grant.
func (h *Hold) Covers(mode Mode) bool { return h.Mode == Exclusive || mode == Shared }

// LockRequest asks for all of Keys in one step. Durations are rounded up to
// whole milliseconds.
//
// Within lists the owners of the outer holds: the caller unlocks them only after
// this request has ended. So a deadlock through an outer hold is detected as if
// UID held it. Within has no other effect: each hold keeps its own owner.
type LockRequest struct {
	UID  string
	Keys []Ask
	Exp  time.Duration // time to live of the holds; zero means DefaultExp
	Wait time.Duration // how long to wait in the queue; zero means not at all
	Note string        // the purpose; shown to other owners that are refused

	Within []string // the uids of the outer holds; at most MaxWithin
}

// Grant is the answer to a LockRequest that was granted: one token for each
// different key, in the order of the request. Exp is the time until the first of
// the holds expires, as of the answer.
type Grant struct {
	Tokens []Token
	Exp    time.Duration
}

// UnlockRequest releases the holds that Tokens name.
type UnlockRequest struct {
	UID    string
	Tokens []Token

	// If Returned is not nil, Unlock stores in it the Tokens that the same uid
	// has unlocked before. These holds did not expire: a proxy or an HTTP library
	// may have sent the request twice. A service remembers only the most recent
	// tokens.
	Returned *[]Token
}

// ExtendRequest renews the time to live of the holds that Tokens name, or of all
// holds of the uid if Tokens is nil. An extension never makes a hold expire
// earlier.
type ExtendRequest struct {
	UID    string
	Tokens []Token
	Exp    time.Duration // new time to live; zero means DefaultExp
}

// Extension is the answer to an ExtendRequest. Tokens are the extended holds, and
// Lost the tokens without a hold of the uid, for example because it has expired.
// Exp is the time until the first of the extended holds expires; zero if there
// are none.
//
// Restricted is set in the answer to a request without tokens if the caller may
// not lock all keys. Then only holds on keys that it may lock were extended.
// Skipped has the other holds that the caller may list.
type Extension struct {
	Tokens     []Token
	Lost       []Token
	Exp        time.Duration
	Restricted bool
	Skipped    []Token
}

// ListRequest asks for a page of locks.
type ListRequest struct {
	Prefix string // only keys with this prefix
	UID    string // only keys that this uid holds or waits for
	Waited bool   // only keys that have a queue
	Limit  int    // locks in the page, at most MaxPage; zero means DefaultPage
	After  string // only keys after this one: Next of the previous page

	// Waiters limits the number of waiters returned for each lock, to at most
	// MaxPage; zero means all. A Service that does not support it returns all.
	Waiters int

	// Search selects the locks that contain this text, in upper or lower case,
	// anywhere in the key, or in the uid or the note of a holder or waiter. Sort is
	// the order of the locks; only the order by key has further pages. A server
	// evaluates both before it asks its Service, so only a client supports them.
	Search string
	Sort   Sort
}

// Sort is an order of locks. Locks that are equal in it are ordered by key.
type Sort string

const (
	SortKey   Sort = "key"   // bytewise; the default
	SortHeld  Sort = "held"  // the longest hold first
	SortExp   Sort = "exp"   // the shortest remaining time first, keys without holders last
	SortQueue Sort = "queue" // the longest queue first

	// SortProblems puts locks with waiters first, then locks whose owner is overdue with a renewal.
	// Locks with both problems precede all others, and the marks of finished jobs come last.
	SortProblems Sort = "problems"
)

// Compare returns a negative number if a comes before b, and a positive one if it
// comes after b.
func (s Sort) Compare(a, b Lock) int {
	var order int
	switch s {
	case SortHeld:
		order = cmp.Compare(b.longestHeld(), a.longestHeld())
	case SortExp:
		order = cmp.Compare(a.firstExpiry(), b.firstExpiry())
	case SortQueue:
		order = cmp.Compare(b.queueLength(), a.queueLength())
	case SortProblems:
		order = cmp.Compare(b.severity(), a.severity())
	}
	return cmp.Or(order, strings.Compare(a.Key, b.Key))
}

// Count has the number of holds, and of requests that wait.
type Count struct {
	Holds   int
	Waiters int
}

// Page is a part of a list. Next is empty on the last page.
type Page struct {
	Locks []Lock
	Next  string
}

// Lock is the state of one key: its holders, ordered by uid, and its waiters, in
// the order of the queue.
//
// QueueLength is the number of all waiters, if Waiters is incomplete because the
// request set a limit. Otherwise it is zero.
//
// AsOf identifies the moment at which the holders were read, for a ForceRequest. It is
// zero if there are none.
type Lock struct {
	Key         string
	Holders     []Holder
	Waiters     []Waiter
	QueueLength int
	AsOf        uint64
}

// LimitWaiters keeps only the first limit waiters. If it removes any, it sets
// QueueLength. Zero means no limit.
func (l *Lock) LimitWaiters(limit int) {
	if limit > 0 && len(l.Waiters) > limit {
		l.QueueLength = len(l.Waiters)
		l.Waiters = l.Waiters[:limit]
	}
}

func (l *Lock) longestHeld() (longest time.Duration) {
	for i := range l.Holders {
		longest = max(longest, l.Holders[i].SinceGrant())
	}
	return longest
}

// firstExpiry returns the time until the first hold expires, or more than MaxExp if there is none.
func (l *Lock) firstExpiry() time.Duration {
	first := MaxExp + 1
	for i := range l.Holders {
		first = min(first, l.Holders[i].Exp)
	}
	return first
}

func (l *Lock) queueLength() int { return max(l.QueueLength, len(l.Waiters)) }

// severity ranks l for SortProblems; higher values come first. The web UI applies the same rule
// in order.js.
func (l *Lock) severity() (severity int) {
	if l.queueLength() > 0 {
		severity = 2
	}
	if strings.HasSuffix(l.Key, "/done") { // the mark of a finished job is never renewed
		return cmp.Or(severity, -1)
	}
	for i := range l.Holders {
		if l.Holders[i].Due <= -time.Second { // a renewal may take a second to arrive
			return severity + 1
		}
	}
	return severity
}

// Holder is a hold in a list.
type Holder struct {
	UID     string
	Version uint64
	Mode    Mode
	Limit   int
	Exp     time.Duration // the time left
	Held    time.Duration // the time since the grant, or since this leader took over
	Note    string

	// Age is the time since the grant by the clocks of the servers, if that is
	// longer than Held, because the leader has changed or was restarted since the
	// grant.
	Age time.Duration

	// Heard is the time since the owner last locked or extended the hold, or since this leader took over. Due is the time until
	// its next sign of life, if it extends its holds after a third of their time to live, as our clients do; negative if that is
	// late. Due is zero if both are not known.
	Heard, Due time.Duration
}

// SinceGrant returns the time since the grant, also after a restart or a change of leader.
func (h *Holder) SinceGrant() time.Duration { return max(h.Held, h.Age) }

// Waiter is a request that waits for a key, in a list.
type Waiter struct {
	UID    string
	Mode   Mode
	Limit  int
	Waited time.Duration // the time in the queue, or since this leader took over; zero if the time in the queue is not known
	Note   string

	// Age is the time in the queue by the clocks of the servers, under the same condition as that of a Holder.
	Age time.Duration

	// Position is the queue position, from 1, in a list in which other waiters
	// are missing. Otherwise it is zero.
	Position int
}

// SinceRequest returns the time in the queue, also after a restart or a change of leader. Zero means that it is not known.
func (w *Waiter) SinceRequest() time.Duration { return max(w.Waited, w.Age) }

// ForceRequest releases the holds of all owners on a key. Reason appears in the
// event and in the audit log.
//
// MaxVersion makes the request safe to repeat: holds with a greater version, which
// were granted later, stay. Set it to the newest version that you have seen. If it
// is zero, or VersionEnd or more, the request releases all holds that exist when it
// is carried out.
//
// UID limits the request to the hold of this owner. AsOf is that of a Lock: holds that were
// extended since then stay, as their owners are alive. If the leader has changed since then,
// the request is refused with CodeInvalid.
//
// By is the name of the token or certificate of the caller, for the history. A
// server with access control sets it, and ignores the value of a client.
type ForceRequest struct {
	Key        string
	Reason     string
	MaxVersion uint64
	By         string
	UID        string
	AsOf       uint64
}

// Released is a hold that a ForceRequest released.
type Released struct {
	Key     string `json:"key"`
	UID     string `json:"uid"`
	Version uint64 `json:"version"`
}

// WatchRequest selects the events to follow.
type WatchRequest struct {
	Prefix string // only keys with this prefix
	UID    string // only this uid
	After  uint64 // the ID of the last event seen; zero means from now on
}

// Service is a lock service. Its implementations keep the state in different
// places, and follow the same rules. Its methods are safe for concurrent use.
//
// A refusal is an [*Error]. Every method may return CodeInvalid, before anything
// has changed, and CodeUnavailable, when the state cannot be reached. With
// CodeUnavailable, Error.OutcomeUnknown reports whether the call may have taken
// effect. Every call is safe to repeat, except Force without a MaxVersion.
//
// If ctx ends before the answer arrives, the method returns the cause of ctx
// ([context.Cause]). The call may still take effect; Lock undoes it, as described
// there.
type Service interface {
	// Lock locks all keys or none. It returns CodeLocked, with the blockers, if
	// the request was not granted within req.Wait, and CodeDeadlock, with the
	// cycle, if it would wait forever. If ctx ends while the request is queued,
	// the request leaves the queue; if it was granted at the same moment, the
	// grant is revoked.
	Lock(ctx context.Context, req LockRequest) (Grant, error)

	// Unlock releases the holds of req.UID that the tokens name, and returns
	// their keys in the order of the tokens. It ignores tokens that name no hold.
	Unlock(ctx context.Context, req UnlockRequest) ([]string, error)

	// Extend renews the time to live of holds.
	Extend(ctx context.Context, req ExtendRequest) (Extension, error)

	// Check reports whether at least one of the keys is held.
	Check(ctx context.Context, keys []string) (bool, error)

	// List returns a page of the keys that have holders or waiters.
	List(ctx context.Context, req ListRequest) (Page, error)

	// Get returns the state of one key. Both lists are empty if the key has
	// neither holders nor waiters.
	Get(ctx context.Context, key string) (Lock, error)

	// Force releases the holds on a key, all or those up to req.MaxVersion, and
	// returns them. The next requests in the queue are granted.
	Force(ctx context.Context, req ForceRequest) ([]Released, error)

	// Watch returns the events that follow the call, or those after req.After.
	// The sequence ends without an error when ctx ends; if it ends for another
	// reason, its last element is the error. An EventGap means that events are
	// missing. The sequence can be iterated only once.
	Watch(ctx context.Context, req WatchRequest) (iter.Seq2[Event, error], error)
}
