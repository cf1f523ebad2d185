package table

import (
	"strings"

	"github.com/tidwall/btree"

	"holdfast"
)

// holdSet contains all holds. A hold is immutable: a change replaces it, so that snapshots can share it.
//
// The trees have the orders that lists, snapshots and lookups by owner need. Once they no longer fit into the caches of the
// processor, changing them takes far longer than the rest of a command. So index finds the holds of a key without them, and a new
// hold first goes to recent. If it ends soon, it never reaches the trees.
type holdSet struct {
	index keyIndex // the first hold of each key, in the order of uid
	n     int

	// recent contains holds that are not in the trees. Each is the only one on its key, and the hash of the key determines
	// its slot. It moves to the trees when another hold needs the slot, or when a reader needs the order.
	recent [recentHolds]*hold

	replaying bool // see BeginReplay

	// ended contains the recent holds that the current command has removed. Those of earlier commands are in unused: nothing
	// refers to them, so new holds reuse their memory.
	ended, unused []*hold

	byKey, byUID *btree.BTreeG[*hold] // ordered by key and uid, and by uid and key
	hint         btree.PathHint       // speeds up byKey: a command looks up the same key several times
	probe        hold                 // the key of a lookup in the trees; a field to save allocations
}

// recentHolds limits the time to move all recent holds to the trees, to some tenths of a millisecond.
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

// beginCommand lets new holds reuse the memory of the holds that the previous command has removed.
func (s *holdSet) beginCommand() {
	for _, h := range s.ended {
		*h = hold{}
		if len(s.unused) < recentHolds {
			s.unused = append(s.unused, h)
		}
	}
	s.ended = s.ended[:0]
}

// empty returns an unused hold, to avoid an allocation: with millions of holds, the garbage collector would otherwise take most
// of the time of a command.
func (s *holdSet) alloc() *hold {
	last := len(s.unused) - 1
	if last < 0 {
		return &hold{}
	}
	h := s.unused[last]
	s.unused = s.unused[:last]
	return h
}

// first returns the hold on key with the lowest uid, or nil. An exclusive hold is the only one on its key.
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

// put adds a hold, or replaces the one that its owner has on the key. It returns the replaced hold, or nil.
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
		if before = *first; before.UID == h.UID {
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

// sort moves the hold in a slot of recent, if there is one, to the trees.
func (s *holdSet) flush(recent **hold) {
	if h := *recent; h != nil {
		*recent = nil
		s.byUID.Set(h)
		s.byKey.SetHint(h, &s.hint)
	}
}

// sortAll moves all recent holds to the trees, which are then complete.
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

// each yields the holds on key whose uid is greater than after, in the order of uid.
func (s *holdSet) each(key, after string, yield func(*hold) bool) {
	hash := hashKey(key)
	first := s.index.find(hash, key)
	switch {
	case first == nil:
	case (*first).Mode == holdfast.Exclusive || *first == *s.recentSlot(hash):
		if (*first).UID > after {
			yield(*first)
		}
	default:
		s.eachInTree(key, after, yield)
	}
}

func (s *holdSet) eachInTree(key, after string, yield func(*hold) bool) {
	s.probe.Key, s.probe.UID = key, after
	s.byKey.AscendHint(&s.probe, func(h *hold) bool {
		return h.Key == key && (h.UID == after || yield(h))
	}, &s.hint)
}

// fromKey yields all holds from key on, in the order of key and uid.
func (s *holdSet) fromKey(key string, yield func(*hold) bool) {
	s.flushAll()
	s.probe.Key, s.probe.UID = key, ""
	s.byKey.Ascend(&s.probe, yield)
}

// eachOf yields the holds of uid from key on, in the order of key.
func (s *holdSet) eachOf(uid, key string, yield func(*hold) bool) {
	s.flushAll()
	s.probe.Key, s.probe.UID = key, uid
	s.byUID.Ascend(&s.probe, func(h *hold) bool { return h.UID == uid && yield(h) })
}

// snapshot returns all holds in the order of key and uid. Later changes to the set do not affect it.
func (s *holdSet) snapshot() *btree.BTreeG[*hold] {
	s.flushAll()
	return s.byKey.Copy()
}
