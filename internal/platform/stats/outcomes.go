package stats

import (
	"slices"
	"strings"
)

// Outcomes holds a latency histogram for each operation and outcome. The maps are read-only after
// NewOutcomes, so they are safe for concurrent use.
type Outcomes map[string]map[string]*Histogram

// Outcome is the latency distribution of one operation with one outcome.
type Outcome struct {
	Operation, Outcome string
	Took               Distribution
}

func NewOutcomes(operations, outcomes []string) Outcomes {
	o := Outcomes{}
	for _, operation := range operations {
		o[operation] = map[string]*Histogram{}
		for _, outcome := range outcomes {
			o[operation][outcome] = NewHistogram(Latencies)
		}
	}
	return o
}

// Read returns a snapshot of the non-empty histograms, sorted by operation and then outcome.
func (o Outcomes) Read() []Outcome {
	var all []Outcome
	for operation, byOutcome := range o {
		for outcome, took := range byOutcome {
			if took := took.Read(); took.Count() > 0 {
				all = append(all, Outcome{operation, outcome, took})
			}
		}
	}
	slices.SortFunc(all, func(a, b Outcome) int { return strings.Compare(a.Operation+" "+a.Outcome, b.Operation+" "+b.Outcome) })
	return all
}
