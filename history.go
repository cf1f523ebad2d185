package holdfast

import "time"

// History has the past locks that a server remembers, or a page of them. Each
// list has the latest entry first. The pages are in the order of the time at
// which a hold began, or at which a request left the queue or was refused. Next
// is empty on the last page.
type History struct {
	// Since is the time after which the history of the requested keys is
	// complete. Holds and requests that ended earlier may be missing.
	Since time.Time

	// DeadlocksSince is the same for Deadlocks, which are remembered apart from the keys.
	DeadlocksSince time.Time

	// Now is the time of the answer, by the clock of the server.
	Now time.Time

	// Partial reports that the server has not seen everything since then, because
	// other servers also change the locks.
	Partial bool

	// AllKeys reports whether the caller may list all keys that the request asks for. Otherwise the history lacks the others.
	AllKeys *bool

	Holds     []PastHold
	Abandoned []PastWait
	Deadlocks []PastDeadlock
	Next      string

	// Waiting has the requests that still wait, and already did at the requested
	// time. They have no Until. Only the first page has them, up to its Limit.
	Waiting []PastWait

	// Before is the last hold that had ended before From, on the first page of a request with Key and From but without UID and
	// Search. It is nil if the server knows none.
	Before *PastHold
}

// PastHold is a hold in the history, which may still last.
type PastHold struct {
	Key     string
	UID     string
	Mode    Mode
	Limit   int
	Version uint64
	Note    string        // the latest note
	Waited  time.Duration // the time in the queue before the grant
	From    time.Time     // the time of the grant
	Until   time.Time     // zero while the key is held
	End     End           // empty while the key is held
	Reason  string        // EndForced: the reason that the request gave
	By      string        // EndForced: the name of the token or certificate, if there is access control

	// Exp was the latest time to live. It is zero if the server does not know it.
	Exp time.Duration

	// Newest was the highest version of all keys when the hold ended, or at the
	// time of the answer if the hold still lasts. Each later grant has a higher
	// version. It is zero if the server does not know it.
	Newest uint64

	// TwoClocks reports that From and Until, or the beginning of the wait, were
	// read from two clocks, since the leader has changed or was restarted, or
	// the clock of Redis was set. The time between them is then only as exact as
	// these clocks. A hold from the state of a server up to 3fbb833 may have
	// begun before From.
	TwoClocks bool

	// Outcome is set if the hold is a run of a job, and Failure if that run failed; see [JobRun].
	// Both are empty in a history that is ordered by key.
	Outcome JobOutcome
	Failure string
}

// End is how a hold has ended.
type End string

// The ends of a hold. Later versions may add others.
const (
	EndUnlocked    End = "unlocked"    // its owner has released it
	EndExpired     End = "expired"     // its time to live has passed
	EndForced      End = "forced"      // an operator has released it
	EndUndelivered End = "undelivered" // its client had disconnected before the answer, and the grant was revoked
	EndUpgraded    End = "upgraded"    // from shared to exclusive: the next hold of the same owner
	EndUnknown     End = "unknown"     // the server did not see it; the hold ended at Until or earlier
)

// PastWait is a request that has left the queue of a key without a grant: its
// wait has ended, or its client has disconnected.
type PastWait struct {
	Key   string    `json:"key"`
	UID   string    `json:"uid"`
	Mode  Mode      `json:"mode"`
	Limit int       `json:"limit,omitempty"`
	Note  string    `json:"note,omitempty"`
	From  time.Time `json:"from"`  // when it was queued
	Until time.Time `json:"until"` // when it left the queue
}

// PastDeadlock is a request that was refused because it would have closed a cycle.
type PastDeadlock struct {
	Time  time.Time `json:"time"`
	Cycle []Link    `json:"cycle"`
}

// HistoryRequest selects a part of the history. From and Until select the holds
// and the requests that existed at some time between them, including the wait. So
// if both are the same time, the answer says who held the key then, and who
// waited.
type HistoryRequest struct {
	Key    string    // only this key
	Prefix string    // only keys with this prefix
	UID    string    // only this owner
	Search string    // only with this text, in upper or lower case, in the key, an owner or a note
	From   time.Time // zero means the beginning
	Until  time.Time // zero means now
	Limit  int       // entries of all lists in the page, at most MaxPage; zero means DefaultPage
	After  string    // Next of the previous page

	// ByKey orders the history by key, which is the fastest way to read all of
	// it. Each page has the whole history of some keys, and so may have more
	// entries than Limit. For each key, the latest hold is first. Only Prefix can
	// be combined with it.
	ByKey bool
}

// Contention is the time that requests have spent in queues, by the prefix of the
// key, the longest first.
type Contention struct {
	Since    time.Time // earlier waits are not counted
	Partial  bool      // as in History
	Prefixes []PrefixWaits
}

// PrefixWaits are the waits for all keys with a prefix, which ends with the first
// slash or colon of the key. A key without a prefix is counted separately.
type PrefixWaits struct {
	Prefix  string
	Waits   int           // the number of requests that have waited, or still do
	Waited  time.Duration // the sum of their waits; of a wait during which the leader changed or was restarted, only the time after that
	Longest time.Duration
}

// Normal returns the request in its normal form; see [LockRequest.Normal].
func (r HistoryRequest) Normal() (HistoryRequest, error) {
	if r.Key != "" {
		if err := ValidKey(r.Key); err != nil {
			return r, err
		}
	}
	list, err := ListRequest{Prefix: r.Prefix, UID: r.UID, Search: r.Search, Limit: r.Limit, After: r.After}.Normal()
	r.Limit = list.Limit
	if r.ByKey && (r.Key != "" || r.UID != "" || r.Search != "" || !r.From.IsZero() || !r.Until.IsZero()) {
		return r, Invalid("by: only prefix can be combined with it")
	}
	if err == nil && !r.From.IsZero() && !r.Until.IsZero() && r.Until.Before(r.From) {
		err = Invalid("until: must not be before from")
	}
	return r, err
}
