package lincheck

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// Six requests for a semaphore are granted at the end of their wait, which only other calls reveal.
func TestSearchDoesNotTryEveryOrderOfWaiters(t *testing.T) {
	for _, c := range readCases(t, "testdata/search.txt") {
		t.Run(c.title, func(t *testing.T) {
			m, steps := model(), 0
			step := m.Step
			m.Step = func(state, input, output any) (bool, any) {
				steps++
				return step(state, input, output)
			}
			ops := groups(c.history)[0].ops
			if result := findOrder(m, ops, earliestGrants(c.history), time.Minute); result != porcupine.Ok {
				t.Fatalf("the result is %v, want %v", result, porcupine.Ok)
			}
			if most := 2 * len(ops); steps > most {
				t.Errorf("the search took %d steps, want at most %d", steps, most)
			}
		})
	}
}
