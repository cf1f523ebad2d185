package history

import (
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
)

// An export has every record that ended after the latest Since of its pages.
func TestExportIsCompleteAfterItsSince(t *testing.T) {
	for name, test := range map[string]struct{ limit, keys, holds int }{
		"one key loses its older records": {limit: 64 << 10, keys: 1, holds: 400},
		"whole keys are evicted":          {limit: 512 << 10, keys: 4000, holds: 4000},
	} {
		r := newRecorder(t, test.limit)
		ends := map[string]time.Time{} // by owner
		for i := range test.holds {
			uid := fmt.Sprint("owner-", i)
			r.unlocked(fmt.Sprint("jobs/", i%test.keys), uid)
			ends[uid] = timeOf(r.now)
		}
		var since time.Time
		req := holdfast.HistoryRequest{ByKey: true, Limit: 100}
		for more := true; more; more = req.After != "" {
			page, err := r.ReadByKey(req, nil, func(string, func(*table.HistoryRecord)) {})
			if err != nil {
				t.Fatal(err)
			}
			for _, h := range page.Holds {
				delete(ends, h.UID)
			}
			since, req.After = timing.Later(since, page.Since), page.Next
		}
		var lastMissing time.Time
		for _, end := range ends {
			lastMissing = timing.Later(lastMissing, end)
		}
		if !since.Equal(lastMissing) {
			t.Errorf("%s: got since %v, want %v, when the last of %d missing holds ended", name, since, lastMissing, len(ends))
		}
	}
}
