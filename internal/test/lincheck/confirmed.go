package lincheck

import (
	"iter"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// confirmed is a time in which a hold certainly existed.
type confirmed struct {
	holdfast.Token
	UID      string
	Mode     holdfast.Mode
	From, To int64
}

// overlaps returns the pairs of holds on one key that exclude each other and existed at the same time. The holds are all
// on that key, in the order of From.
func overlaps(holds []*confirmed) iter.Seq2[*confirmed, *confirmed] {
	return func(yield func(earlier, later *confirmed) bool) {
		var current []*confirmed // those that may not have ended yet
		for _, h := range holds {
			if h.To <= h.From {
				continue
			}
			still := current[:0]
			for _, earlier := range current {
				if earlier.To <= h.From {
					continue
				}
				still = append(still, earlier)
				if earlier.UID != h.UID && verify.Excludes(earlier.Mode, h.Mode) && !yield(earlier, h) {
					return
				}
			}
			current = append(still, h)
		}
	}
}
