package table

import (
	"testing"

	"holdfast"
)

// The cost of a page depends on its own keys, not on the number of keys after it.
func TestListStopsAtItsLimit(t *testing.T) {
	table := New(0)
	for _, cmd := range []Command{
		{Op: Lock, UID: "a", Keys: holdfast.Keys("b", "d", "f")},
		{Op: Lock, UID: "b", Keys: holdfast.Keys("z")},
		{Op: Lock, UID: "a", Keys: holdfast.Keys("a1", "a2", "a3", "c1", "c2", "z"), Wait: true},
	} {
		table.Apply(&cmd)
	}
	for name, list := range map[string]func(yield func(string) bool){
		"all":        func(yield func(string) bool) { table.keysFrom("", yield) },
		"of a":       func(yield func(string) bool) { table.keysOfUID("a", "", yield) },
		"waited for": func(yield func(string) bool) { table.QueuedKeysFrom("", yield) },
	} {
		for limit := 1; limit <= 5; limit++ {
			n := 0
			list(func(string) bool { n++; return n < limit })
			if n != limit {
				t.Errorf("%s: %d keys, not %d", name, n, limit)
			}
		}
	}
}
