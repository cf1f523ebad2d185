package engine

import (
	"time"

	"holdfast"
	"holdfast/internal/locks/candidate"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/stats"
)

// Stats returns the counters and the numbers of holds and waiters. Events are counted only on the
// leader, so a cluster counts each event once, and replaying a log counts nothing.
func (e *Engine) Stats() stats.Locks {
	e.mu.Lock()
	defer e.mu.Unlock()
	locks := stats.Locks{Counts: e.counts, Holds: e.table.Holds(), Waiters: e.table.Waiters()}
	e.table.EachRequest(func(position uint64, uid, note string) bool {
		q, waitsHere := e.queue[position]
		waitsHere = waitsHere && !candidate.Is(uid, note)
		if waitsHere {
			locks.OldestWaiter = time.Since(q.since)
		}
		// Positions are visited in queue order, so the first one that has a request on this server
		// is the oldest. Stop there.
		return !waitsHere
	})
	return locks
}

// count adds the outcome of a command to the counters. The versions argument is the number of
// fencing tokens that the command used up. Each grant of new holds uses one token, so this is also
// the number of grants.
func (e *Engine) count(op table.Op, out *table.Outcome, versions uint64) {
	c := e.counts
	if versions > 0 && op != table.RaiseVersion {
		c.Grants.Add(versions)
	}
	if out.Status == table.Deadlock {
		c.Deadlocks.Add(1)
	}
	for i := range out.Events {
		switch out.Events[i].Type {
		case holdfast.EventExtended:
			c.Extensions.Add(1)
		case holdfast.EventReleased:
			c.Releases.Add(1)
		case holdfast.EventExpired:
			if !stats.RecordsJob(out.Events[i].Key) {
				c.Expiries.Add(1)
			}
		case holdfast.EventForced:
			c.Forced.Add(1)
		}
	}
}

// countPrefixes updates the per-prefix wait times for the queued requests that a command granted or
// cancelled.
func (e *Engine) countPrefixes(now int64, out *table.Outcome) {
	if len(e.counts.ByPrefix.All()) == 0 {
		return
	}
	for i := range out.Grants {
		for _, token := range out.Grants[i].Tokens {
			e.counts.ByPrefix.Add(token.Key, time.Duration(out.Grants[i].Waited)*time.Millisecond)
		}
	}
	for i := range out.History {
		if p := &out.History[i]; p.End == "" && p.Since > 0 {
			e.counts.ByPrefix.Add(p.Key, max(0, time.Duration(now-p.Since)*time.Millisecond))
		}
	}
}

// CountPrefixes enables separate wait statistics for each of the given key prefixes; see
// [stats.Counts].
func (s *Service) CountPrefixes(prefixes []string) { s.engine.counts.ByPrefix.Set(prefixes) }

// countWait records how long q was queued on this server.
func (e *Engine) countWait(q *queuePosition) {
	if q.grant != nil {
		e.counts.Waited.AddSince(q.since)
	} else {
		e.counts.Abandoned.AddSince(q.since)
	}
}

// Stats returns the statistics of the service's engine; see [Engine.Stats].
func (s *Service) Stats() stats.Locks { return s.engine.Stats() }
