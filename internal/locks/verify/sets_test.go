package verify

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast"
)

// randomMode returns Shared more often, so that sets grow large without a conflict.
func randomMode(random *rand.Rand) holdfast.Mode {
	if random.IntN(8) == 0 {
		return holdfast.Exclusive
	}
	return holdfast.Shared
}

func TestHoldSetMatchesAPlainList(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var set holdSet
		var list []hold // in the order in which the owners were added
		for step := range uint64(200) {
			uid, mode := fmt.Sprint(random.IntN(3*maxUnindexed)), randomMode(random)
			others := slices.DeleteFunc(slices.Clone(list), func(h hold) bool { return h.uid == uid || h.disputed })
			if got := set.others(uid); got != len(others) {
				t.Fatalf("seed %d, step %d: got %d other owners, want %d", seed, step, got, len(others))
			}
			permits := 0
			for _, h := range others {
				permits += Permits(h.weight)
			}
			if got := set.permitsOfOthers(uid); got != permits {
				t.Fatalf("seed %d, step %d: got %d permits of other owners, want %d", seed, step, got, permits)
			}
			got, want := set.excluding(uid, mode), slices.IndexFunc(others, func(h hold) bool { return Excludes(h.mode, mode) })
			if (got == nil) != (want < 0) || got != nil && got.version != others[want].version {
				t.Fatalf("seed %d, step %d: got the excluding hold %+v, want index %d of %+v", seed, step, got, want, others)
			}

			own := slices.IndexFunc(list, func(h hold) bool { return h.uid == uid })
			h := hold{uid: uid, version: step, mode: mode, weight: random.Int32N(5), disputed: random.IntN(10) == 0}
			switch action := random.IntN(4); {
			case action == 0:
				set.remove(uid)
				list = slices.DeleteFunc(list, func(h hold) bool { return h.uid == uid })
			case own < 0:
				set.put(h)
				list = append(list, h)
			case action == 1:
				set.dispute(set.of(uid))
				list[own].disputed = true
			default:
				set.put(h)
				list[own] = h
			}
		}
	}
}

func TestOverlapMatchesAPlainSearch(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		holds := make([]holdfast.PastHold, 60)
		version := uint64(0)
		for i := range holds {
			version += random.Uint64N(3)
			owner := random.Int32N(10)
			holds[i] = holdfast.PastHold{UID: fmt.Sprint(owner), Mode: randomMode(random), Version: version}
			if holds[i].Mode == holdfast.Shared {
				holds[i].Weight = owner / 2
			}
			holds[i].Newest = uint64(max(0, int(version)+random.IntN(12)-3)) // some are zero or below the version
		}
		current := newOverlap(holds)
		for i := range holds {
			h := &holds[i]
			var want *holdfast.PastHold
			owners := map[string]int32{} // the weight of each other owner
			for j := range holds[:i] {
				other := &holds[j]
				if other.UID == h.UID || other.Newest == 0 || other.Newest < h.Version {
					continue
				}
				owners[other.UID] = other.Weight
				if want == nil && Excludes(other.Mode, h.Mode) {
					want = other
				}
			}
			current.advance(h.Version)
			if got := current.excluding(h); got != want {
				t.Fatalf("seed %d, hold %d: got the excluding hold %+v, want %+v", seed, i, got, want)
			}
			permits := 0
			for _, weight := range owners {
				permits += Permits(weight)
			}
			// The checker counts permits only if no hold excludes h.
			if got := current.permitsOfOthers(h.UID); want == nil && got != permits {
				t.Fatalf("seed %d, hold %d: got %d permits of other owners, want %d", seed, i, got, permits)
			}
			current.add(h)
		}
	}
}
