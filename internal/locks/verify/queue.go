package verify

import (
	"container/list"
	"slices"
	"time"

	"holdfast"
)

// request is a waiting request, as events show it.
type request struct {
	uid   string
	mode  holdfast.Mode
	limit int
	since time.Time

	singleKey  bool // it asks for no other key
	aheadKnown bool // all requests ahead of it are known
	count      int  // the number of requests of this owner for the key
	several    bool // there were several, so it is not known to which of them the other fields belong
	overtaken  bool // this was reported
}

// queue has the waiting requests of a key in their order, one for each owner.
type queue struct {
	requests list.List // of *request
	byUID    map[string]*list.Element
	size     int // bytes

	// several has the owners that had several requests at once. Which of them a later grant belongs to is not known.
	several map[string]bool

	// passed has the owners of the last grants that show that no unknown request waits: see whole.
	witnesses []string
}

// whole reports whether all waiting requests are known. Each of several owners was granted the key when it would have had
// to wait for an unknown request. One of them may have been an exception to that rule.
func (q *queue) complete() bool { return len(q.witnesses) == 3 }

// pass remembers a grant to an owner that an unknown request would have prevented.
func (q *queue) addWitness(uid string) {
	if !q.complete() && !slices.Contains(q.witnesses, uid) {
		q.witnesses = append(q.witnesses, uid)
	}
}

func (q *queue) enter(r request) {
	if first := q.of(r.uid); first != nil {
		first.count++
		first.several = true
		if q.several == nil {
			q.several = map[string]bool{}
		}
		if !q.several[r.uid] {
			q.several[r.uid] = true
			q.size += itemSize + len(r.uid)
		}
		return
	}
	if q.byUID == nil {
		q.byUID = map[string]*list.Element{}
	}
	r.count = 1
	q.byUID[r.uid] = q.requests.PushBack(&r)
	q.size += itemSize + len(r.uid)
}

// leave removes a request of an owner, if there is one.
func (q *queue) leave(uid string) {
	r := q.of(uid)
	if r == nil {
		return
	}
	if r.count--; r.count == 0 {
		q.requests.Remove(q.byUID[uid])
		delete(q.byUID, uid)
		q.size -= itemSize + len(uid)
	}
}

// of returns the first waiting request of an owner, or nil.
func (q *queue) of(uid string) *request {
	if element := q.byUID[uid]; element != nil {
		return element.Value.(*request)
	}
	return nil
}

// grantedBy returns the waiting request to which a grant belongs, or nil. An owner that waits may ask for the key once more, in another
// mode, and get it at once.
func (q *queue) grantedBy(e *holdfast.Event) *request {
	if r := q.of(e.UID); r != nil && (r.several || r.mode == e.Mode && r.limit == e.Limit) {
		return r
	}
	return nil
}

// checkOrder checks that a grant overtakes no waiting request (rule 3). There is an exception, for a request that waits
// for another hold of the new owner, or for one inside which that owner works. Events do not show the latter. So a
// finding needs a request that had nothing else to wait for; all others are only counted.
func (s *StreamChecker) checkOrder(k *key) {
	e := &s.current
	own := k.queue.grantedBy(e)
	free := k.complete && k.holds.others(e.UID) == 0
	switch {
	case k.queue.several[e.UID]:
		return
	case own == nil && !s.singleKey():
		return // it may have waited since before the first event
	case own != nil || k.queue.complete():
		s.checkPassed(k, own, free)
	}
	// The granted request had to wait, or did not wait although the key had been free for some time. In
	// both cases no earlier one is left.
	if free && (own != nil && own.singleKey || own == nil && !k.last.IsZero() && e.Time.After(k.last)) {
		k.queue.addWitness(e.UID)
	}
}

// checkPassed checks the requests that were ahead of the granted one: own, or a request that did not wait.
func (s *StreamChecker) checkPassed(k *key, own *request, free bool) {
	e := &s.current
	asked := e.Time
	if own != nil {
		asked = own.since
	}
	for element := k.queue.requests.Front(); element != nil; element = element.Next() {
		r := element.Value.(*request)
		if r == own {
			return
		}
		if held := k.holds.of(r.uid); held != nil && covers(held.mode, r.mode) {
			continue // it waits for other keys
		}
		sameOrLess := r.mode == holdfast.Shared && e.Mode == holdfast.Shared && (r.limit == 0 || e.Limit > 0 && r.limit >= e.Limit)
		if !r.aheadKnown {
			return // it may wait for an unknown one
		}
		if !free && !sameOrLess || !r.singleKey || r.several {
			s.unchecked.doubtful++
			return // the requests behind it may wait for it
		}
		if !r.overtaken && asked.Sub(r.since) >= s.tolerance {
			r.overtaken = true
			s.addFinding(Overtaken, "%q was granted version %d before %q, which had waited since %s", e.UID, e.Version, r.uid, formatTime(r.since))
		}
	}
}
