package redisstore

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// maxListedForJobs limits how many locked keys a summary of jobs reads from Redis. There can be
// very many, because every successful job run leaves a lock behind that records its completion.
const maxListedForJobs = 5 * holdfast.MaxPage

// Jobs implements [storeapi.Store]. The result is marked as partial, because it is based only on
// this server's own history and on a limited scan of the current holds; see scanCurrent.
func (s *Store) Jobs(ctx context.Context, req holdfast.JobsRequest, visible storeapi.Scope) (holdfast.Jobs, error) {
	if !s.past.Enabled() {
		return holdfast.Jobs{}, storeapi.ErrNoHistory()
	}
	req, err := req.Normal()
	if err != nil {
		return holdfast.Jobs{}, err
	}
	current, err := s.scanCurrent(ctx, req.Prefix, visible)
	if err != nil {
		return holdfast.Jobs{}, err
	}
	s.past.Sweep()
	summary := s.past.Jobs(req, visible.Allows, current, holdfast.VersionEnd, time.UnixMilli(s.redisTime()))
	summary.Partial = true
	return summary, nil
}

// scanCurrent returns a function that iterates over current holds. It covers the keys that start
// with the given prefix and are in the given scope. The function combines two sources:
//
//   - the holds that were granted through this server, and
//   - the holds of the first maxListedForJobs keys in Redis.
func (s *Store) scanCurrent(ctx context.Context, prefix string, visible storeapi.Scope) (jobs.Scan, error) {
	var listed []holdfast.PastHold
	keys := 0
	for lock, err := range visible.Locks(ctx, s, holdfast.ListRequest{Prefix: prefix, Limit: holdfast.MaxPage, Waiters: 1}) {
		if err != nil {
			return nil, err
		}
		listed = s.appendHolders(listed, &lock)
		keys++
		if keys == maxListedForJobs {
			break
		}
	}
	return func(match func(key string) bool, yield func(*holdfast.PastHold)) {
		s.past.EachHeld(match, yield)
		jobs.ScanOf(listed)(match, yield)
	}, nil
}

// appendHolders appends the current holds of lock to holds.
func (s *Store) appendHolders(holds []holdfast.PastHold, lock *holdfast.Lock) []holdfast.PastHold {
	for i := range lock.Holders {
		h := &lock.Holders[i]
		p := table.HistoryRecord{Hold: holdfast.Hold{Key: lock.Key, UID: h.UID, Mode: h.Mode, Version: h.Version, Note: h.Note}}
		s.past.Observe(&p, h.Held, h.Exp)
		holds = append(holds, history.CurrentHold(&p))
	}
	return holds
}

// annotateRuns sets the outcomes of the job runs in a page of the history.
func (s *Store) annotateRuns(ctx context.Context, page *holdfast.History, visible storeapi.Scope) error {
	return jobs.Annotate(page, func(keys []string) ([]holdfast.PastHold, error) {
		keys = slices.DeleteFunc(keys, func(key string) bool { return !visible.Allows(key) })
		var marks []holdfast.PastHold
		for batch := range slices.Chunk(keys, holdfast.MaxKeys) {
			locks, err := s.GetMulti(ctx, batch)
			if err != nil {
				return nil, err
			}
			for i := range locks {
				marks = s.appendHolders(marks, &locks[i])
			}
		}
		for _, key := range keys {
			marks = s.past.AppendHolds(marks, key)
		}
		return marks, nil
	})
}

// JobCounter returns the counter of job runs. Call its SetPrefixes method to choose the key
// prefixes for which runs are counted.
func (s *Store) JobCounter() *jobs.Counter { return s.past.JobCounter() }

// JobStats returns the metrics of job runs for each key prefix that is configured in
// [Store.JobCounter].
//
// A successful run leaves behind a lock that records its completion. The first call of JobStats
// scans Redis for these locks, to learn about runs from before this server started. A run whose
// lock has already expired by then is missed.
func (s *Store) JobStats(ctx context.Context) []jobs.Stats {
	return s.JobCounter().Read(func(prefix string) (jobs.Scan, error) { return s.scanCurrent(ctx, prefix, nil) })
}
