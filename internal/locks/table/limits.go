package table

import "fmt"

// Limits are the maximum numbers of holds and waiters; zero means no limit. They are part of each Lock command, so that nodes
// with different settings reach the same state. A request for keys that its owner already holds or waits for is never refused.
//
// A queued request counts as if it held all its keys: the limits are not checked again when it is granted.
type Limits struct {
	Holds        int // the holds of all owners, and the keys of their queued requests
	HoldsOfUID   int // the same for a uid
	WaitersOfUID int // the queued requests of a uid
	WaitersOfKey int // the queued requests for a key
}

// The names of the limits. Their messages begin with them.
const (
	LimitHolds        = "holds"
	LimitHoldsOfUID   = "holds of a uid"
	LimitWaitersOfUID = "waiters of a uid"
	LimitWaitersOfKey = "waiters of a key"
)

// ExceededMessage returns the error message for the limit with this name. owner is the uid or the key that has reached it.
func (l *Limits) ExceededMessage(name, owner string) string {
	switch name {
	case LimitHolds:
		return fmt.Sprintf("%s: at most %d holds and keys waited for are allowed at once", name, l.Holds)
	case LimitHoldsOfUID:
		return fmt.Sprintf("%s: %q may hold and wait for at most %d keys at once", name, owner, l.HoldsOfUID)
	case LimitWaitersOfUID:
		return fmt.Sprintf("%s: %q may have %d requests waiting at once", name, owner, l.WaitersOfUID)
	default:
		return fmt.Sprintf("%s: at most %d requests may wait for key %q", name, l.WaitersOfKey, owner)
	}
}

// exceededLimit returns the message of the limit that r would exceed if it were granted or, with wait, queued. If there
// is none, it returns "".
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

// countOfUID returns the number of keys that a uid holds and waits for. The first call counts all holds; after that the
// numbers are kept up to date.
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

// addToUID updates the numbers of countOfUID, if they are kept.
func (t *Table) addToUID(uid string, delta int) {
	if t.holdsOfUID == nil {
		return
	}
	if t.holdsOfUID[uid] += delta; t.holdsOfUID[uid] == 0 {
		delete(t.holdsOfUID, uid)
	}
}
