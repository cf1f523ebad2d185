package table

import "fmt"

// Limits caps the numbers of holds and waiters; zero means unlimited. Each Lock command carries the
// limits, so that nodes with different settings reach the same state. A request that only renews
// its owner's holds, or retries a queued request, is never rejected because of a limit.
//
// A queued request counts as if it already held all of its keys, so limits are not checked again
// when it is granted.
type Limits struct {
	Holds        int // holds of all owners; each key in a queued request counts as one hold
	HoldsOfUID   int // holds per owner; each key in a queued request counts as one hold
	WaitersOfUID int // queued requests per owner
	WaitersOfKey int // queued requests per key
}

// The names of the limits. Each limit's error message starts with its name.
const (
	LimitHolds        = "holds"
	LimitHoldsOfUID   = "holds of a uid"
	LimitWaitersOfUID = "waiters of a uid"
	LimitWaitersOfKey = "waiters of a key"
)

// ExceededMessage returns the error message for the limit with the given name. The owner argument
// is the uid or key that reached the limit.
func (l *Limits) ExceededMessage(name, owner string) string {
	switch name {
	case LimitHolds:
		return fmt.Sprintf("%s: at most %d keys can be held or waited for at once", name, l.Holds)
	case LimitHoldsOfUID:
		return fmt.Sprintf("%s: %q may hold and wait for at most %d keys at once", name, owner, l.HoldsOfUID)
	case LimitWaitersOfUID:
		return fmt.Sprintf("%s: %q may have %d requests waiting at once", name, owner, l.WaitersOfUID)
	default:
		return fmt.Sprintf("%s: at most %d requests may wait for key %q", name, l.WaitersOfKey, owner)
	}
}

// exceededLimit returns the error message for the first limit that r would exceed, or "" if r is
// within all limits. The wait argument is true if r is about to be queued, and false if it is about
// to be granted.
func (t *Table) exceededLimit(r *request, limits *Limits, wait bool) string {
	if *limits == (Limits{}) {
		return ""
	}
	added := 0
	for i := range r.asks {
		if wait || t.holdOf(r.uid, r.asks[i].Key) == nil {
			added++
		}
	}
	if added == 0 {
		return ""
	}
	if limits.Holds > 0 && t.Holds()+t.queuedKeys+added > limits.Holds {
		return limits.ExceededMessage(LimitHolds, "")
	}
	if limits.HoldsOfUID > 0 && t.countOfUID(r.uid)+added > limits.HoldsOfUID {
		return limits.ExceededMessage(LimitHoldsOfUID, r.uid)
	}
	if !wait {
		return ""
	}
	if limits.WaitersOfUID > 0 && len(t.waitersOf(r.uid)) >= limits.WaitersOfUID {
		return limits.ExceededMessage(LimitWaitersOfUID, r.uid)
	}
	for i := range r.asks {
		if q, ok := t.queues.Get(r.asks[i].Key); ok && limits.WaitersOfKey > 0 && q.length >= limits.WaitersOfKey {
			return limits.ExceededMessage(LimitWaitersOfKey, r.asks[i].Key)
		}
	}
	return ""
}

// countOfUID returns the number of keys that uid holds or waits for. The first call builds
// t.holdsOfUID by scanning all holds. From then on, addToUID keeps that map up to date.
func (t *Table) countOfUID(uid string) int {
	if t.holdsOfUID == nil {
		t.holdsOfUID = make(map[string]int)
		t.holds.all(func(h *hold) { t.holdsOfUID[h.UID]++ })
	}
	n := t.holdsOfUID[uid]
	for _, w := range t.waitersOf(uid) {
		n += len(w.asks)
	}
	return n
}

// addToUID adjusts uid's count in holdsOfUID by delta, if that map has been built.
func (t *Table) addToUID(uid string, delta int) {
	if t.holdsOfUID == nil {
		return
	}
	t.holdsOfUID[uid] += delta
	if t.holdsOfUID[uid] == 0 {
		delete(t.holdsOfUID, uid)
	}
}
