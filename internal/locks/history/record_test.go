package history

import (
	"testing"

	"holdfast"
	"holdfast/internal/locks/table"
)

// The limit and the weight share one number in a record.
func TestRecordKeepsLimitAndWeight(t *testing.T) {
	for _, ask := range []holdfast.Ask{{Limit: 64, Weight: 40}, {Limit: holdfast.MaxLimit}, {Limit: holdfast.MaxLimit, Weight: holdfast.MaxLimit}} {
		wait := table.HistoryRecord{Hold: holdfast.Hold{UID: "u", Mode: holdfast.Shared, Limit: ask.Limit, Weight: ask.Weight}}
		in := reader{rest: appendPast(nil, 1, &wait)[headSize:]}
		got := in.past(kindWait+shared, 1)
		if in.failed || got.Limit != ask.Limit || got.Weight != ask.Weight {
			t.Errorf("got %+v (failed: %v), want the limit %d and the weight %d", got, in.failed, ask.Limit, ask.Weight)
		}
	}
}
