package redisstore

import (
	"context"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/candidate"
	"holdfast/internal/platform/stats"
)

// Stats holds a server's metrics about its use of Redis.
type Stats struct {
	Answered stats.Distribution // round-trip times of successful commands
	Failed   stats.Distribution // round-trip times of commands that failed or timed out
	Full     bool               // Redis is out of memory and rejects new holds
}

// counts holds the counters for this server's own requests. An expiry belongs to no request, so it
// is counted by the server that ends the hold.
type counts struct {
	*stats.Counts
	answered *stats.Histogram
	failed   *stats.Histogram
}

func newCounts() *counts {
	return &counts{stats.NewCounts(), stats.NewHistogram(stats.Latencies), stats.NewHistogram(stats.Latencies)}
}

// roundTrip records the latency of a command that was sent at sentAt and returned err.
func (c *counts) roundTrip(sentAt time.Time, err error) {
	if err != nil && !rueidis.IsRedisNil(err) {
		c.failed.AddSince(sentAt)
	} else {
		c.answered.AddSince(sentAt)
	}
}

// waited records the duration of a wait that began at startedAt.
func (c *counts) waited(startedAt time.Time, outcome string) {
	if outcome == statusGranted {
		c.Waited.AddSince(startedAt)
	} else {
		c.Abandoned.AddSince(startedAt)
	}
}

// released counts a released hold and records how long it was held.
//
// A version is normally the Redis time of its grant in µs. The duration is therefore computed
// without asking Redis, as the local time minus the token's version. Any skew between the local
// clock and the Redis clock distorts the result. A negative duration is not recorded.
func (c *counts) released(token holdfast.Token) {
	c.Releases.Add(1)
	if held := time.Now().UnixMicro() - int64(token.Version); held >= 0 {
		c.Held.Add(held * int64(time.Microsecond))
	}
}

// RedisStats returns the metrics about Redis. For metrics about locks, see [Store.Stats].
func (s *Store) RedisStats() Stats {
	return Stats{s.counts.answered.Read(), s.counts.failed.Read(), s.full.Load()}
}

// Stats returns the metrics about locks. Holds and Waiters are read from Redis and cover all
// servers; they are zero if Stats returns an error. All other metrics cover only this server.
func (s *Store) Stats(ctx context.Context) (stats.Locks, error) {
	locks := stats.Locks{Counts: s.counts.Counts, OldestWaiter: s.oldestWaiter()}
	count, err := s.Count(ctx)
	if err != nil {
		return locks, err
	}
	locks.Holds, locks.Waiters = count.Holds, count.Waiters
	return locks, nil
}

// oldestWaiter returns how long the oldest waiter at this server has been waiting.
func (s *Store) oldestWaiter() (oldest time.Duration) {
	s.waiters.mu.Lock()
	defer s.waiters.mu.Unlock()
	for _, w := range s.waiters.byTicket {
		if w.lastRequest == nil || !candidate.Is(w.uid, w.lastRequest.Note) {
			oldest = max(oldest, time.Since(w.since))
		}
	}
	return oldest
}
