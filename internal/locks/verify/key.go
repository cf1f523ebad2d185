package verify

import (
	"slices"
	"time"

	"holdfast"
)

// hold is a hold on a key, as events show it.
type hold struct {
	uid      string
	version  uint64
	mode     holdfast.Mode
	at       time.Time // its grant, or the first event about it
	disputed bool      // it was reported as one that should not exist, and does not count any more
	order    int       // its rank in a holdSet, by when its owner was added
}

type key struct {
	name     string
	holds    holdSet
	complete bool // holds has all of them: an exclusive hold was seen
	queue    queue

	// grants are the last grants of the key, the newest last. They are remembered when events are missing: a hold of an
	// older version that still exists afterwards shows that there were two owners.
	grants []hold

	last  time.Time // the last event
	epoch int       // keys.epoch at the last event
	size  int       // see keys.resized
}

const maxGrants = 4

func (k *key) granted(h hold) {
	if len(k.grants) == maxGrants {
		k.grants = slices.Delete(k.grants, 0, 1)
	}
	k.grants = append(k.grants, h)
}

// grantedSince returns a later grant that the existence of h should have prevented, or nil.
func (k *key) grantedSince(h *hold) *hold {
	for i := range k.grants {
		if g := &k.grants[i]; g.uid != h.uid && g.version > h.version && Excludes(g.mode, h.mode) {
			return g
		}
	}
	return nil
}

// forget drops what missing events may have changed.
func (k *key) forget() {
	k.holds, k.complete, k.queue, k.last = holdSet{}, false, queue{}, time.Time{}
}

// covers reports whether the owner of a hold needs no other one for a request.
func covers(held, asked holdfast.Mode) bool {
	return held == holdfast.Exclusive || asked == holdfast.Shared
}

// Excludes reports whether two owners cannot hold a key in these modes at the same time (rule 2).
func Excludes(a, b holdfast.Mode) bool { return a == holdfast.Exclusive || b == holdfast.Exclusive }
