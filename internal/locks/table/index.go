package table

import (
	"bytes"
	"hash/maphash"
)

// keyIndex maps each held key to its first hold. It uses extendible hashing: a full segment is
// split in two, and two nearly empty segments are merged. No command ever has to rehash the whole
// table, and memory is released as holds end.
//
// The order of [keyIndex.each] depends on the random hash seed. The table stays deterministic,
// because the callers of that method sort the holds or only count them.
type keyIndex struct {
	// segments is indexed by the leading bits of a key's hash, and keyIndex.depth is the number of
	// bits used. One segment can serve several consecutive indexes. That is the case when the
	// segment's own depth is less than keyIndex.depth.
	segments []*segment
	depth    uint8
}

// segmentSize is the number of holds that fit in a segment. It is chosen so that a segment takes
// 512 bytes.
const segmentSize = 56

type segment struct {
	holds [segmentSize]*hold
	tags  [segmentSize]uint8 // low byte of each hash, to avoid most key comparisons
	n     uint8
	depth uint8 // number of leading hash bits that all of its keys share
}

var hashSeed = maphash.MakeSeed()

func hashKey(key string) uint64 { return maphash.String(hashSeed, key) }

func newKeyIndex() keyIndex { return keyIndex{segments: []*segment{{}}} }

func (x *keyIndex) segment(hash uint64) *segment { return x.segments[hash>>(64-x.depth)] }

// find returns the slot that holds key's first hold, or nil. The pointer is valid until the next
// add or remove.
func (x *keyIndex) find(hash uint64, key string) **hold {
	s := x.segment(hash)
	if i := s.find(hash, key); i >= 0 {
		return &s.holds[i]
	}
	return nil
}

// each yields the first hold of every key, in no particular order.
func (x *keyIndex) each(yield func(*hold)) {
	var last *segment
	for _, s := range x.segments {
		if s == last {
			continue
		}
		last = s
		for _, h := range s.holds[:s.n] {
			yield(h)
		}
	}
}

func (s *segment) find(hash uint64, key string) int {
	for i := 0; ; i++ {
		next := bytes.IndexByte(s.tags[i:s.n], uint8(hash))
		if next < 0 {
			return -1
		}
		i += next
		if s.holds[i].Key == key {
			return i
		}
	}
}

// add inserts h. Its key must not be in the index.
func (x *keyIndex) add(hash uint64, h *hold) {
	s := x.segment(hash)
	for ; s.n == segmentSize; s = x.segment(hash) {
		x.split(s, hash)
	}
	s.add(hash, h)
}

func (s *segment) add(hash uint64, h *hold) {
	s.holds[s.n], s.tags[s.n] = h, uint8(hash)
	s.n++
}

func (s *segment) remove(i int) {
	s.n--
	s.holds[i], s.tags[i] = s.holds[s.n], s.tags[s.n]
	s.holds[s.n] = nil
}

// split divides the full segment s in two. The hashes in s share their first s.depth bits, and the
// holds whose next bit is 1 move to a new segment. The hash argument may be any hash that belongs
// to s.
func (x *keyIndex) split(s *segment, hash uint64) {
	if s.depth == x.depth {
		twice := make([]*segment, 0, 2*len(x.segments))
		for _, s := range x.segments {
			twice = append(twice, s, s)
		}
		x.segments = twice
		x.depth++
	}
	s.depth++
	upper := &segment{depth: s.depth}
	for i := int(s.n) - 1; i >= 0; i-- {
		if hash := hashKey(s.holds[i].Key); hash>>(64-s.depth)&1 == 1 {
			upper.add(hash, s.holds[i])
			s.remove(i)
		}
	}
	x.assign(upper, hash>>(64-s.depth)|1)
}

// assign points the index at s for all hashes whose leading bits equal the given prefix.
func (x *keyIndex) assign(s *segment, prefix uint64) {
	elements := uint64(1) << (x.depth - s.depth)
	for i := range elements {
		x.segments[prefix*elements+i] = s
	}
}

// remove deletes key, which must be in the index.
func (x *keyIndex) remove(hash uint64, key string) {
	s := x.segment(hash)
	s.remove(s.find(hash, key))
	for s.n <= segmentSize/4 && s.depth > 0 && x.merge(s, hash) {
	}
}

// merge tries to merge s with its sibling, and reports whether it did. The sibling is the segment
// whose hash prefix differs from that of s only in the last bit. The two are merged only if
// together they fill at most half a segment.
func (x *keyIndex) merge(s *segment, hash uint64) bool {
	prefix := hash >> (64 - s.depth)
	other := x.segments[(prefix^1)<<(x.depth-s.depth)]
	if other.depth != s.depth || s.n+other.n > segmentSize/2 {
		return false
	}
	for i := range other.n {
		s.holds[s.n], s.tags[s.n] = other.holds[i], other.tags[i]
		s.n++
	}
	s.depth--
	x.assign(s, prefix>>1)
	return true
}
