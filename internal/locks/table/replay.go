package table

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"holdfast"
)

// BeginReplay prepares an empty table for replaying a log quickly. Until EndReplay, exclusive holds
// are not inserted into the B-trees of [holdSet]. Inserting a million holds one by one takes
// several times as long as sorting them once at the end.
func (t *Table) BeginReplay() { t.holds.replaying = true }

// EndReplay builds the B-trees that BeginReplay has postponed. This takes a few tenths of a second
// for a million holds. If a command or a reader has needed the holds in order during the replay,
// the trees already exist and EndReplay does nothing.
func (t *Table) EndReplay() {
	if t.holds.replaying {
		t.holds.endReplay()
	}
}

// replay is the variant of [holdSet.put] that is used while a log is being replayed. At that time
// the trees contain only shared holds, and exclusive holds are only in the hash index.
func (s *holdSet) replay(h *hold) (before *hold) {
	hash := hashKey(h.Key)
	first := s.index.find(hash, h.Key)
	switch {
	case first == nil:
		s.n++
		s.index.add(hash, h)
	case (*first).Mode == holdfast.Exclusive:
		// The key is held exclusively, so no other owner can have been granted it. h is therefore
		// an update of the existing hold, and replaces it.
		before, *first = *first, h
	case h.Mode == holdfast.Exclusive:
		before, *first = *first, h
		s.byUID.Delete(before)
		s.byKey.DeleteHint(before, &s.hint)
	default:
		before = s.get(h.UID, h.Key)
		if before == nil {
			s.n++
		}
		if h.UID <= (*first).UID {
			*first = h
		}
	}
	if h.Mode == holdfast.Shared {
		s.byUID.Set(h)
		s.byKey.SetHint(h, &s.hint)
	}
	return before
}

// all yields all holds, in no particular order.
func (s *holdSet) all(yield func(*hold)) {
	if s.replaying {
		s.index.each(func(h *hold) {
			if h.Mode == holdfast.Exclusive {
				yield(h)
			}
		})
	} else {
		s.flushAll()
	}
	s.byKey.Scan(func(h *hold) bool {
		yield(h)
		return true
	})
}

// endReplay rebuilds both trees with all holds.
func (s *holdSet) endReplay() {
	holds := make([]*hold, 0, s.n)
	s.all(func(h *hold) { holds = append(holds, h) })
	s.replaying = false
	var other sync.WaitGroup
	other.Go(func() { s.byUID = treeOf(holds, uidThenKey, func(h *hold) string { return h.UID }) })
	s.byKey = treeOf(holds, keyThenUID, func(h *hold) string { return h.Key })
	s.hint = btree.PathHint{}
	other.Wait()
}

// treeOf sorts holds with the given comparison function and bulk-loads them into a tree. The
// sortField function must return the field that the comparison looks at first.
func treeOf(holds []*hold, less func(a, b *hold) bool, sortField func(*hold) string) *btree.BTreeG[*hold] {
	tree := newTree(less)
	if len(holds) == 0 {
		return tree
	}
	// To speed up the sort, skip the prefix that all sort keys share, and compare the next eight
	// bytes as one integer. Most keys differ within those bytes, so few full string comparisons are
	// needed.
	common := sortField(holds[0])
	for _, h := range holds {
		common = common[:commonPrefix(common, sortField(h))]
	}
	type sortable struct {
		start uint64
		hold  *hold
	}
	order := make([]sortable, len(holds))
	for i, h := range holds {
		var start [8]byte
		copy(start[:], sortField(h)[len(common):])
		order[i] = sortable{binary.BigEndian.Uint64(start[:]), h}
	}
	slices.SortFunc(order, func(a, b sortable) int {
		switch {
		case a.start != b.start:
			return cmp.Compare(a.start, b.start)
		case less(a.hold, b.hold):
			return -1
		}
		return 1
	})
	for _, next := range order {
		tree.Load(next.hold)
	}
	return tree
}

// commonPrefix returns the length of the longest common prefix of a and b.
func commonPrefix(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}
