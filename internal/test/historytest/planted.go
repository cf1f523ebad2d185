package historytest

import (
	"cmp"
	"slices"
	"testing"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// secondOwners lists the violations in which a key has too many owners. Each function receives one
// hold and the earlier holds on its key, oldest first. It returns the earlier holds that had to end
// before that hold could be granted, or nil if the violation does not apply.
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
	"more shared owners than the limit": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Shared, later.Limit, later.Limit > 0)
	},
	"an owner from before a restart or a change of leader, and another one": func(before []*holdfast.PastHold, later *holdfast.PastHold) []*holdfast.PastHold {
		return last(before, holdfast.Exclusive, 1, len(before) > 0 && before[len(before)-1].TwoClocks)
	},
}

// last returns the last n elements of holds. It returns nil if the applies argument is false, if
// there are fewer than n holds, or if one of the n has a different mode.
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

// checkPlanted plants violations in the history, by extending holds past the grant of a conflicting
// one, and checks that holdfast verify finds each of them. It returns the number planted.
func checkPlanted(t testing.TB, i int, pages []holdfast.History) (planted int) {
	t.Helper()
	keys := map[string]*holdfast.History{} // the holds suffice to identify the owners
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

// areOfDifferentOwners reports whether all holds have distinct owners. An owner can have two if it
// retried after a lost response.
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
