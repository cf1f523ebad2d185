package lease

import (
	"hash/maphash"
	"maps"
)

// index maps holds to their leases. A Go map never shrinks, so the only way to free its memory is
// to rebuild it. The index is therefore split into many small shards, and a shard is rebuilt when
// it has lost most of its leases. Rebuilding one shard takes no longer than a few requests.
type index struct {
	seed   maphash.Seed
	shards [256]shard
}

// shard maps hashes to leases. Leases with the same hash are chained through lease.next.
type shard struct {
	leases map[uint64]*lease
	peak   int // largest size since the map was allocated
}

// minShrinkSize is the peak size below which a shard is never rebuilt.
const minShrinkSize = 64

func newIndex() index { return index{seed: maphash.MakeSeed()} }

func (x *index) find(id holdID) (hash uint64, l *lease) {
	hash = maphash.Comparable(x.seed, id)
	return hash, x.findAt(hash, id)
}

func (x *index) findAt(hash uint64, id holdID) *lease {
	l := x.shard(hash).leases[hash]
	for l != nil && l.holdID != id {
		l = l.next
	}
	return l
}

func (x *index) shard(hash uint64) *shard { return &x.shards[hash>>56] }

// add inserts l. Its hold must not have a lease yet.
func (x *index) add(hash uint64, l *lease) {
	p := x.shard(hash)
	if p.leases == nil {
		p.leases = make(map[uint64]*lease)
	}
	l.next = p.leases[hash]
	p.leases[hash] = l
	p.peak = max(p.peak, len(p.leases))
}

func (x *index) remove(hash uint64, l *lease) {
	p := x.shard(hash)
	if first := p.leases[hash]; first != l {
		for first.next != l {
			first = first.next
		}
		first.next = l.next
		return
	}
	if l.next != nil {
		p.leases[hash] = l.next
		return
	}
	delete(p.leases, hash)
	if p.peak >= minShrinkSize && len(p.leases) <= p.peak/4 {
		p.shrink()
	}
}

func (p *shard) shrink() {
	smaller := make(map[uint64]*lease, len(p.leases))
	maps.Copy(smaller, p.leases)
	p.leases, p.peak = smaller, len(smaller)
}
