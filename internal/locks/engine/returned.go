package engine

import (
	"hash/maphash"
	"slices"

	"holdfast"
)

// returned remembers the tokens that were unlocked most recently. So the answer to an
// unlock that arrives twice differs from that to an unlock of a hold that has expired. An
// unlocked token never names a hold again, so old entries remain valid.
//
// It has rows of hashes, the newest first. A new hash removes the oldest one from its row.
// All rows take 512 KiB. More would not fit in the cache of the processor, and slow down
// each unlock.
type recentUnlocks [1 << 13][8]uint64

var recentUnlocksSeed = maphash.MakeSeed()

// find returns the hash of a token, which is never zero, and its row.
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

// among returns the tokens that uid had unlocked before the present command. released has
// the tokens that this command has unlocked, in the same order.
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
