package engine

import (
	"hash/maphash"
	"slices"

	"holdfast"
)

// recentUnlocks is a cache of recently unlocked tokens. When an unlock finds no hold, there are two
// possible reasons: the unlock is a retry, or the hold has expired. A token in this cache shows
// that the unlock is a retry. An unlocked token never becomes valid again, so entries cannot go
// stale.
//
// The cache is set-associative. Each row holds eight hashes, newest first, and an insertion evicts
// the oldest hash of its row. The whole cache takes 512 KiB. A larger one would push more of the
// lock table out of the CPU cache.
type recentUnlocks struct {
	rows [1 << 13][8]uint64

	// The first numPending elements of pending are hashes that have not been inserted yet, oldest
	// first. A row is often not in the CPU cache, and the CPU can fetch many rows at once if they
	// are updated in one loop.
	pending    [64]uint64
	numPending int
}

var recentUnlocksSeed = maphash.MakeSeed()

// unlockHash returns the hash of an owner's token, which is never zero.
func unlockHash(uid string, token holdfast.Token) uint64 {
	type owned struct {
		uid   string
		token holdfast.Token
	}
	return maphash.Comparable(recentUnlocksSeed, owned{uid, token}) | 1<<63
}

func (r *recentUnlocks) row(hash uint64) *[8]uint64 { return &r.rows[hash%uint64(len(r.rows))] }

func (r *recentUnlocks) add(uid string, tokens []holdfast.Token) {
	for _, token := range tokens {
		r.pending[r.numPending] = unlockHash(uid, token)
		r.numPending++
		if r.numPending == len(r.pending) {
			r.insertPending()
		}
	}
}

func (r *recentUnlocks) insertPending() {
	for _, hash := range r.pending[:r.numPending] {
		row := r.row(hash)
		copy(row[1:], row[:])
		row[0] = hash
	}
	r.numPending = 0
}

func (r *recentUnlocks) contains(uid string, token holdfast.Token) bool {
	r.insertPending()
	hash := unlockHash(uid, token)
	return slices.Contains(r.row(hash)[:], hash)
}

// among returns the tokens of an Unlock command that their owner had already unlocked earlier. The
// tokens argument lists all tokens in the command. The released argument lists the tokens that the
// command itself unlocked, in the same order.
func (r *recentUnlocks) among(uid string, tokens, released []holdfast.Token) (found []holdfast.Token) {
	for _, token := range tokens {
		if len(released) > 0 && token == released[0] {
			released = released[1:]
		} else if r.contains(uid, token) {
			found = append(found, token)
		}
	}
	return found
}
