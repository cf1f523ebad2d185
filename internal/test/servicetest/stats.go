package servicetest

import (
	"reflect"
	"sync/atomic"
	"testing"

	"holdfast/internal/platform/stats"
)

// CheckAllStatsReported checks that every field of [stats.Locks] is nonzero in at least one of
// results, so that no store forgets to report a new metric. The caller must first have triggered
// every kind of event that a store counts.
func CheckAllStatsReported(t testing.TB, results ...stats.Locks) {
	t.Helper()
	for _, field := range reflect.VisibleFields(reflect.TypeFor[stats.Locks]()) {
		if field.Anonymous {
			continue
		}
		fed := false
		for _, locks := range results {
			value := reflect.ValueOf(locks).FieldByIndex(field.Index)
			if value.CanAddr() {
				value = value.Addr()
			}
			switch figure := value.Interface().(type) {
			case *atomic.Uint64:
				fed = fed || figure.Load() > 0
			case **stats.Histogram:
				fed = fed || (*figure).Read().Count() > 0
			default:
				fed = fed || !value.IsZero()
			}
		}
		if !fed {
			t.Errorf("the store does not feed %s, whose metric stays zero", field.Name)
		}
	}
}
