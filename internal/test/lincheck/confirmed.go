package lincheck

import (
	"iter"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// confirmed is an interval during which a hold certainly existed.
type confirmed struct {
	holdfast.Token
	UID      string
	Mode     holdfast.Mode
	Weight   int32
	From, To int64
}

// overlaps yields the pairs of conflicting holds that existed at the same time. All holds must be
// on the same key, and sorted by From.
func overlaps(holds []*confirmed) iter.Seq2[*confirmed, *confirmed] {
	return func(yield func(earlier, later *confirmed) bool) {
		var current []*confirmed // holds that may still overlap with later ones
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
