package engine

import (
	"hash/maphash"
	"slices"

	"holdfast"
)

// recentUnlocks is a cache of recently unlocked tokens. An unlock that finds no hold uses it to
// tell a retry from an attempt to unlock an expired hold. An unlocked token never becomes valid
// again, so entries cannot go stale.
//
// The cache is set-associative: each row holds eight hashes, newest first, and an insertion evicts
// the oldest hash of its row. It takes 512 KiB. A larger one would not fit in the CPU cache and
// would slow down every unlock.
type recentUnlocks [1 << 13][8]uint64

var recentUnlocksSeed = maphash.MakeSeed()

// find returns the hash of a token, which is never zero, and the row that it belongs in.
func (r *recentUnlocks) find(uid string, token holdfast.Token) (hash uint64, row *[8]uint64) {
	type owned struct {
		uid   string
		token holdfast.Token
	}
	hash = maphash.Comparable(recentUnlocksSeed, owned{uid, token}) | 1<<63
	return hash, &r[hash%uint64(len(r))]
}

func (r *recentUnlocks) add(uid string, tokens []holdfast.Token) {
	for _, token := range tokens {
		hash, row := r.find(uid, token)
		copy(row[1:], row[:])
		row[0] = hash
	}
}

// among returns those of an Unlock command's tokens that uid had already unlocked with an earlier
// command. The released argument lists the tokens that the current command unlocked. It must be in
// the same order as tokens.
func (r *recentUnlocks) among(uid string, tokens, released []holdfast.Token) (found []holdfast.Token) {
	for _, token := range tokens {
		if len(released) > 0 && token == released[0] {
			released = released[1:]
		} else if hash, row := r.find(uid, token); slices.Contains(row[:], hash) {
			found = append(found, token)
		}
	}
	return found
}
