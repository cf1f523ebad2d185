package verify

import (
	"cmp"
	"container/list"
)

// keys is a size-limited LRU cache of per-key state.
type keys struct {
	epoch     int // incremented at each gap in the events
	forgotten int // number of keys evicted while in use

	byName map[string]*list.Element
	recent list.List // list of *key, most recently used first
	size   int       // total size of the keys, in bytes
	limit  int       // maximum size; 0 means defaultLimit
}

const (
	defaultLimit = 256 << 20 // bytes

	// These constants are upper bounds on memory use in bytes, not counting names. keySize is for
	// one key, and itemSize is for one hold or waiter.
	keySize  = 400
	itemSize = 200
)

// get returns the state of a key. If events may have been missed since the key's last event, it
// first discards the state that they could have changed.
func (s *keys) get(name string) *key {
	if s.byName == nil {
		s.byName = map[string]*list.Element{}
	}
	element := s.byName[name]
	if element == nil {
		element = s.recent.PushFront(&key{name: name, epoch: s.epoch})
		s.byName[name] = element
	}
	s.recent.MoveToFront(element)
	k := element.Value.(*key)
	if k.epoch != s.epoch {
		k.forget()
		k.epoch = s.epoch
	}
	return k
}

// resized recomputes the size of k after a change, and evicts other keys if the cache is over its
// limit.
func (s *keys) resized(k *key) {
	s.size -= k.size
	k.size = keySize + len(k.name) + (k.holds.len()+len(k.grants))*itemSize + k.queue.size
	s.size += k.size
	for s.size > cmp.Or(s.limit, defaultLimit) && s.recent.Len() > 1 {
		oldest := s.recent.Remove(s.recent.Back()).(*key)
		delete(s.byName, oldest.name)
		s.size -= oldest.size
		if oldest.epoch == s.epoch && (oldest.holds.len() > 0 || oldest.queue.size > 0) {
			s.forgotten++
		}
	}
}
