package engine

import (
	"context"
	"time"

	"holdfast/internal/locks/table"
	"holdfast/internal/platform/stats"
)

// maxUsageHolds limits the holds that one call of PrefixUsage reads, for all prefixes together. The
// call does not hold mu while it reads them, but a quiet server runs on a single CPU (see package
// maxprocs), so a long scan would still delay requests. docs/metrics.md quotes the value.
const maxUsageHolds = 100_000

// PrefixUsage measures the locks under the prefixes given to CountPrefixes. It fails unless this
// process is the leader, because a stale table would show released locks as growing older.
func (s *Service) PrefixUsage(ctx context.Context) ([]stats.PrefixUsage, error) {
	var prefixes []string
	for _, tracked := range s.engine.counts.ByPrefix.All() {
		prefixes = append(prefixes, tracked.Prefix)
	}
	if len(prefixes) == 0 {
		return nil, nil
	}
	return read(ctx, s, nil, func() []stats.PrefixUsage {
		var snapshot *table.Snapshot
		s.engine.withLock(func() { snapshot = s.engine.table.Snapshot() })
		return snapshot.Usage(prefixes, maxUsageHolds, time.Now())
	})
}
