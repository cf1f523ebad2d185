package verify

import (
	"cmp"
	"slices"

	"holdfast"
)

// overlap tracks which past holds on a key existed at the time of each grant. The caller iterates
// over the holds in version order, and calls [overlap.advance] and then [overlap.add] for each
// hold. A hold exists from its Version up to and including its Newest field.
type overlap struct {
	version uint64               // version of the grant being checked
	byEnd   []*holdfast.PastHold // holds that end at or after that version, earliest end first
	added   []*holdfast.PastHold // in the order of their versions; ended holds are removed lazily
	total   tally                // counts the existing holds
	byUID   map[string]tally     // an owner may have two holds: a shared one, and its upgrade
}

func newOverlap(holds []holdfast.PastHold) *overlap {
	o := &overlap{byUID: map[string]tally{}}
	for i := range holds {
		if hasSpan(&holds[i]) {
			o.byEnd = append(o.byEnd, &holds[i])
		}
	}
	slices.SortFunc(o.byEnd, func(a, b *holdfast.PastHold) int { return cmp.Compare(a.Newest, b.Newest) })
	return o
}

// hasSpan reports whether the checker can tell which grants were made while h existed. That
// requires h.Newest, the version counter at the end of the hold, to be known and not below
// h.Version.
func hasSpan(h *holdfast.PastHold) bool { return h.Newest != 0 && h.Newest >= h.Version }

// advance removes the holds that ended before the grant of version.
func (o *overlap) advance(version uint64) {
	o.version = version
	for len(o.byEnd) > 0 && o.byEnd[0].Newest < version {
		o.count(o.byEnd[0], -1)
		o.byEnd = o.byEnd[1:]
	}
}

// add adds the hold whose grant has just been checked.
func (o *overlap) add(h *holdfast.PastHold) {
	if hasSpan(h) {
		o.added = append(o.added, h)
		o.count(h, 1)
	}
}

func (o *overlap) count(h *holdfast.PastHold, change int) {
	o.total.add(h.Mode, change)
	own := o.byUID[h.UID]
	own.add(h.Mode, change)
	if own.all == 0 {
		delete(o.byUID, h.UID)
	} else {
		o.byUID[h.UID] = own
	}
}

// excluding returns the oldest existing hold that conflicts with h and belongs to another owner. If
// there is none, it returns nil in constant time.
func (o *overlap) excluding(h *holdfast.PastHold) *holdfast.PastHold {
	if o.total.excluding(h.Mode) == o.byUID[h.UID].excluding(h.Mode) {
		return nil
	}
	o.added = slices.DeleteFunc(o.added, func(other *holdfast.PastHold) bool { return other.Newest < o.version })
	for _, other := range o.added {
		if other.UID != h.UID && Excludes(other.Mode, h.Mode) {
			return other
		}
	}
	return nil
}

// others returns the number of owners except uid that have an existing hold.
func (o *overlap) others(uid string) int {
	if _, holds := o.byUID[uid]; holds {
		return len(o.byUID) - 1
	}
	return len(o.byUID)
}
