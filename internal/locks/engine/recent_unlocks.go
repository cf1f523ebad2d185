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
// the oldest hash of its row. The whole cache takes 512 KiB. A larger cache would not fit in the
// CPU cache and would slow down every unlock.
type recentUnlocks [1 << 13][8]uint64

var recentUnlocksSeed = maphash.MakeSeed()

// find returns the hash of a token and the cache row for that hash. The hash is never zero.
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

// among returns the tokens of an Unlock command that their owner had already unlocked earlier. The
// tokens argument lists all tokens in the command. The released argument lists the tokens that the
// command itself unlocked, in the same order.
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
