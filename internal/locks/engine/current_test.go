package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

func applyLock(e *Engine, uid string, keys ...string) {
	e.Apply(&table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour, Wait: true})
}

// readPresent returns the keys of the holds, and the owners of the queued requests, that a history
// request reads.
func readPresent(e *Engine, req holdfast.HistoryRequest, visible storeapi.Scope) (held, waiting []string) {
	current := e.currentState(req, visible)
	current.eachHeld(func(h *table.HistoryRecord) { held = append(held, h.Key) })
	current.eachWaiting(func(w *table.Waiting) bool {
		waiting = append(waiting, w.UID)
		return true
	})
	return held, waiting
}

func TestHistoryDoesNotReadExcludedKeys(t *testing.T) {
	exception := storeapi.Scope{{Prefix: "b/mine", Allowed: true}, {Prefix: "b/"}, {Prefix: "", Allowed: true}}
	for _, others := range []int{200, 2000} {
		e := New(0)
		e.StartClock()
		for i := range others {
			applyLock(e, "other", fmt.Sprint("b/", i))
			applyLock(e, fmt.Sprint("other-", i), fmt.Sprint("b/", i))
		}
		applyLock(e, "u", "a", "ab", "b/mine", "c")
		applyLock(e, "first", "c")
		applyLock(e, "second", "a", "b/mine")
		applyLock(e, "third", "ab")
		for name, test := range map[string]struct {
			req     holdfast.HistoryRequest
			visible storeapi.Scope
			want    string
		}{
			"key":         {holdfast.HistoryRequest{Key: "a"}, nil, "[a] [second]"},
			"prefix":      {holdfast.HistoryRequest{Prefix: "a"}, nil, "[a ab] [second third]"},
			"permissions": {holdfast.HistoryRequest{}, exception, "[a ab b/mine c] [first second third]"},
		} {
			if got := fmt.Sprint(readPresent(e, test.req, test.visible)); got != test.want {
				t.Errorf("%s, %d other keys: read %.200s, want %s", name, others, got, test.want)
			}
		}
		if held, _ := readPresent(e, holdfast.HistoryRequest{UID: "u"}, nil); len(held) != 4 {
			t.Errorf("owner, %d other keys: read %d holds, want 4", others, len(held))
		}
	}
}

func TestHistoryReadsASelectionThatIsTooLargeToCopy(t *testing.T) {
	for _, count := range []int{stateBatch, stateBatch + 1} {
		e := New(0)
		e.StartClock()
		var keys, waiters []string
		for i := range count {
			keys, waiters = append(keys, fmt.Sprintf("k%04d", i)), append(waiters, fmt.Sprint("w", i))
			applyLock(e, "u", keys[i])
			applyLock(e, waiters[i], keys[i])
		}
		held, waiting := readPresent(e, holdfast.HistoryRequest{UID: "u", Prefix: "k"}, nil)
		if !slices.Equal(held, keys) || !slices.Equal(waiting, waiters) {
			t.Errorf("read %d holds and %d requests, want all %d of each in order", len(held), len(waiting), count)
		}
	}
}
