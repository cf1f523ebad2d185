package table

import (
	"strings"

	"github.com/tidwall/btree"

	"holdfast"
)

// holdSet stores all holds. A hold in the set is immutable, so that snapshots can share it. To
// change a hold, the caller replaces it.
//
// Two B-trees keep the holds in order for listings, snapshots and lookups by owner. Once the trees
// outgrow the CPU cache, updating them costs far more than the rest of a command. The set therefore
// avoids the trees where it can. Lookups by key use a hash index. New holds start in a small
// buffer, the recent field, so a short-lived hold never reaches the trees.
//
// Invariant: except during a replay, every hold is either in the buffer or in both trees.
type holdSet struct {
	index keyIndex // for each held key, the hold with the lowest uid
	n     int

	// The recent array is a buffer for new holds that are not in the trees yet. A buffered hold is
	// always the only hold on its key, and the key's hash determines its slot. The hold moves to
	// the trees when another hold needs the slot, or when a reader needs the holds in order.
	recent [recentHolds]*hold

	replaying bool // see BeginReplay

	// These two lists recycle the memory of holds that never reached the trees. A removed hold
	// first goes to s.ended, because the current command may still refer to it. The next command
	// moves the hold to s.unused, where alloc finds it.
	ended, unused []*hold

	byKey, byUID *btree.BTreeG[*hold] // ordered by (key, uid) and by (uid, key)
	hint         btree.PathHint       // speeds up repeated lookups of one key in byKey
	probe        hold                 // reusable search key, to avoid allocations
}

// recentHolds is the size of holdSet.recent. It is small enough that flushAll takes at most a few
// tenths of a millisecond.
const recentHolds = 256

func newHoldSet() holdSet {
	return holdSet{
		index: newKeyIndex(),
		byKey: newTree(keyThenUID),
		byUID: newTree(uidThenKey),
	}
}

func newTree(less func(a, b *hold) bool) *btree.BTreeG[*hold] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

func keyThenUID(a, b *hold) bool {
	if order := strings.Compare(a.Key, b.Key); order != 0 {
		return order < 0
	}
	return a.UID < b.UID
}

func uidThenKey(a, b *hold) bool {
	if order := strings.Compare(a.UID, b.UID); order != 0 {
		return order < 0
	}
	return a.Key < b.Key
}

func (s *holdSet) recentSlot(hash uint64) **hold { return &s.recent[hash>>8%recentHolds] }

// beginCommand recycles the memory of the holds that the previous command removed, so that alloc
// can reuse it.
func (s *holdSet) beginCommand() {
	for _, h := range s.ended {
		*h = hold{}
		if len(s.unused) < recentHolds {
			s.unused = append(s.unused, h)
		}
	}
	s.ended = s.ended[:0]
}

// alloc returns a zeroed hold, reusing the memory of an ended hold if possible. Without this reuse,
// garbage collection would dominate the cost of a command in a table with millions of holds.
func (s *holdSet) alloc() *hold {
	last := len(s.unused) - 1
	if last < 0 {
		return &hold{}
	}
	h := s.unused[last]
	s.unused = s.unused[:last]
	return h
}

// first returns the hold on key with the lowest uid, or nil. An exclusive hold is the only one on
// its key.
func (s *holdSet) first(key string) *hold {
	if slot := s.index.find(hashKey(key), key); slot != nil {
		return *slot
	}
	return nil
}

// get returns the hold of uid on key, or nil.
func (s *holdSet) get(uid, key string) *hold {
	hash := hashKey(key)
	slot := s.index.find(hash, key)
	if slot == nil {
		return nil
	}
	first := *slot
	if first.UID == uid {
		return first
	}
	if first.Mode == holdfast.Exclusive || uid < first.UID || first == *s.recentSlot(hash) {
		return nil
	}
	s.probe.Key, s.probe.UID = key, uid
	h, _ := s.byKey.GetHint(&s.probe, &s.hint)
	return h
}

// put adds h, or replaces its owner's hold on the same key. It returns the replaced hold, or nil.
func (s *holdSet) put(h *hold) (before *hold) {
	if s.replaying {
		return s.replay(h)
	}
	hash := hashKey(h.Key)
	recent := s.recentSlot(hash)
	first := s.index.find(hash, h.Key)
	if first == nil {
		s.n++
		s.index.add(hash, h)
		s.flush(recent)
		*recent = h
		return nil
	}
	if *first == *recent {
		before = *first
		if before.UID == h.UID {
			*first, *recent = h, h
			return before
		}
		s.flush(recent)
	}
	s.byUID.Set(h)
	before, _ = s.byKey.SetHint(h, &s.hint)
	if before == nil {
		s.n++
	}
	if h.UID <= (*first).UID {
		*first = h
	}
	return before
}

// remove removes a hold, which must be in the set.
func (s *holdSet) remove(h *hold) {
	s.n--
	hash := hashKey(h.Key)
	recent := s.recentSlot(hash)
	if *recent == h || s.replaying && h.Mode == holdfast.Exclusive {
		*recent = nil
		s.index.remove(hash, h.Key)
		s.ended = append(s.ended, h)
		return
	}
	s.byUID.Delete(h)
	s.byKey.DeleteHint(h, &s.hint)
	if h.Mode == holdfast.Shared {
		first := s.index.find(hash, h.Key)
		if *first != h {
			return
		}
		s.eachInTree(h.Key, "", func(next *hold) bool {
			*first = next
			return false
		})
		if *first != h {
			return
		}
	}
	s.index.remove(hash, h.Key)
}

// flush moves the hold in a slot of s.recent to the trees. It does nothing if the slot is empty.
func (s *holdSet) flush(recent **hold) {
	if h := *recent; h != nil {
		*recent = nil
		s.byUID.Set(h)
		s.byKey.SetHint(h, &s.hint)
	}
}

// flushAll ends any replay and flushes all recent holds, after which the trees contain every hold.
func (s *holdSet) flushAll() {
	if s.replaying {
		s.endReplay()
	}
	if s.byKey.Len() == s.n {
		return
	}
	for i := range s.recent {
		s.flush(&s.recent[i])
	}
}

// each yields the holds on key whose uid sorts after afterUID, ordered by uid.
func (s *holdSet) each(key, afterUID string, yield func(*hold) bool) {
	hash := hashKey(key)
	first := s.index.find(hash, key)
	switch {
	case first == nil:
	case (*first).Mode == holdfast.Exclusive || *first == *s.recentSlot(hash):
		if (*first).UID > afterUID {
			yield(*first)
		}
	default:
		s.eachInTree(key, afterUID, yield)
	}
}

func (s *holdSet) eachInTree(key, afterUID string, yield func(*hold) bool) {
	s.probe.Key, s.probe.UID = key, afterUID
	s.byKey.AscendHint(&s.probe, func(h *hold) bool {
		return h.Key == key && (h.UID == afterUID || yield(h))
	}, &s.hint)
}

// fromKey yields all holds ordered by key and uid, starting at firstKey.
func (s *holdSet) fromKey(firstKey string, yield func(*hold) bool) {
	s.flushAll()
	s.probe.Key, s.probe.UID = firstKey, ""
	s.byKey.Ascend(&s.probe, yield)
}

// eachOf yields the holds of uid ordered by key, starting at firstKey.
func (s *holdSet) eachOf(uid, firstKey string, yield func(*hold) bool) {
	s.flushAll()
	s.probe.Key, s.probe.UID = firstKey, uid
	s.byUID.Ascend(&s.probe, func(h *hold) bool { return h.UID == uid && yield(h) })
}

// snapshot returns a copy-on-write view of all holds, ordered by key and uid.
func (s *holdSet) snapshot() *btree.BTreeG[*hold] {
	s.flushAll()
	return s.byKey.Copy()
}
