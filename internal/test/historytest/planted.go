package historytest

import (
	"cmp"
	"slices"
	"testing"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// secondOwners lists the kinds of violations that checkPlanted creates. In each of them, a key has
// too many owners at once.
//
// Each function receives a hold (later) and the earlier holds on the same key (before), oldest
// first. It selects the earlier holds that must be prolonged to overlap with later, in order to
// create the violation. It returns nil if these holds do not allow that kind of violation.
var secondOwners = map[string]func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold{
	"an exclusive owner and an exclusive one": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Exclusive, 1, later.Mode == holdfast.Exclusive)
	},
	"an exclusive owner and a shared one": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Exclusive, 1, later.Mode == holdfast.Shared)
	},
	"a shared owner and an exclusive one": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Shared, 1, later.Mode == holdfast.Exclusive)
	},
	"shared owners with more permits than the limit": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Shared, fewestToExceed(before, later), later.Limit > 0)
	},
	"an owner from before a restart or a change of leader, and another one": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Exclusive, 1, len(before) > 0 && before[len(before)-1].TwoClocks)
	},
}

// fewestToExceed returns how many of the last holds in before must overlap with later to exceed
// its limit. If all of them together are too light, the result is greater than len(before).
func fewestToExceed(before []*holdfast.PastHold, later *holdfast.PastHold) int {
	taken := verify.Permits(later.Weight)
	for i, h := range slices.Backward(before) {
		taken += verify.Permits(h.Weight)
		if taken > later.Limit {
			return len(before) - i
		}
	}
	return len(before) + 1
}

// last returns the last n elements of holds. It returns nil in three cases:
//
//   - The applies argument is false.
//   - There are fewer than n holds.
//   - One of the last n holds does not have the given mode.
func last(holds []*holdfast.PastHold, mode holdfast.Mode, n int, applies bool) []*holdfast.PastHold {
	if !applies || len(holds) < n {
		return nil
	}
	holds = holds[len(holds)-n:]
	if slices.ContainsFunc(holds, func(h *holdfast.PastHold) bool { return h.Mode != mode }) {
		return nil
	}
	return holds
}

// checkPlanted checks that the command "holdfast verify" detects violations. It creates (plants)
// each violation by editing the history so that a hold lasts past the grant of a conflicting hold.
// It returns the number of violations that it planted.
func checkPlanted(t testing.TB, i int, pages []holdfast.History) (planted int) {
	t.Helper()
	// Split the history by key. Copy only the holds, because they are enough to identify the
	// owners.
	keys := map[string]*holdfast.History{}
	for _, page := range pages {
		for _, h := range page.Holds {
			if keys[h.Key] == nil {
				keys[h.Key] = &holdfast.History{Partial: page.Partial}
			}
			keys[h.Key].Holds = append(keys[h.Key].Holds, h)
		}
	}
	for kind, excluding := range secondOwners {
		begin := planted
		for key, past := range keys {
			of := inOrderOfGrant(past.Holds)
			for n, later := range of {
				earlier := excluding(of[:n], later)
				if len(earlier) > 0 && areOfDifferentOwners(of[n-len(earlier):n+1]) && planted-begin < 50 {
					planted++
					if r := verdictWith(*past, earlier, later.Version); !slices.ContainsFunc(r.Findings, func(f verify.Finding) bool {
						return f.Rule == verify.SecondOwner && f.Key == key && f.Time.Equal(later.From)
					}) {
						t.Errorf("service %d: verify does not find %s: %+v", i, kind, *later)
					}
				}
			}
		}
	}
	return planted
}

func inOrderOfGrant(holds []holdfast.PastHold) []*holdfast.PastHold {
	ordered := make([]*holdfast.PastHold, len(holds))
	for i := range holds {
		ordered[i] = &holds[i]
	}
	slices.SortFunc(ordered, func(a, b *holdfast.PastHold) int { return cmp.Compare(a.Version, b.Version) })
	return ordered
}

// areOfDifferentOwners reports whether all holds have distinct owners. One owner can have two holds
// in the history if it retried after a lost response.
func areOfDifferentOwners(holds []*holdfast.PastHold) bool {
	owners := map[string]bool{}
	for _, h := range holds {
		owners[h.UID] = true
	}
	return len(owners) == len(holds)
}

// verdictWith runs holdfast verify on the given history, and returns its report. For this run, it
// pretends that the given holds lasted until version was granted.
func verdictWith(past holdfast.History, holds []*holdfast.PastHold, version uint64) verify.Report {
	var ends []uint64
	for _, h := range holds {
		ends = append(ends, h.Newest)
		h.Newest = max(h.Newest, version)
	}
	defer func() {
		for i, h := range holds {
			h.Newest = ends[i]
		}
	}()
	return verdict([]holdfast.History{past})
}
