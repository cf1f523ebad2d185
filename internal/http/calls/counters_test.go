package calls

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
	"time"
)

// Every code has a counter; an unknown one counts as "other".
func TestEveryCodeIsAnOutcome(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../../error.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	codes := 0
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if ok && strings.HasPrefix(spec.Names[0].Name, "Code") {
			codes++
			if code := strings.Trim(spec.Values[0].(*ast.BasicLit).Value, `"`); !slices.Contains(outcomes, code) {
				t.Errorf("%s is no outcome", code)
			}
		}
		return true
	})
	if codes == 0 {
		t.Error("no codes were found")
	}
	counters := NewCounters("lock")
	counters.Count("lock", "a_new_code", time.Second)
	if got := counters.Outcomes["lock"][outcomeOther].Read().Count(); got != 1 {
		t.Errorf("an unknown code is counted %d times", got)
	}
}

func TestEveryRequestIsCountedUnderItsOwnLabels(t *testing.T) {
	counters := NewCounters("lock", "unlock", "extend")
	for operation, byOutcome := range counters.Outcomes {
		for outcome, histogram := range byOutcome {
			counters.Count(operation, outcome, time.Second)
			if got := histogram.Read().Count(); got != 1 {
				t.Errorf("%s with the outcome %s was counted %d times, want 1", operation, outcome, got)
			}
		}
	}
}
