package verify

import (
	"cmp"
	"container/list"
)

// keys has the state of the keys that were in use last. Its memory is limited.
type keys struct {
	epoch     int // grows when events are missing
	forgotten int // keys that were dropped while they were in use

	byName map[string]*list.Element
	recent list.List // of *key, the one in use last in front
	size   int       // the sum of their sizes
	limit  int       // of size; 0 is defaultLimit
}

const (
	defaultLimit = 256 << 20 // bytes

	// The memory for a key, a hold and a waiting request, in addition to names. They are upper bounds.
	keySize  = 400
	itemSize = 200
)

// get returns the state of a key, without what missing events may have changed.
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

// resized updates the size of a key after a change, and drops others if there are too many.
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
