// Package metrics exports the server's metrics to Prometheus. Other packages only keep the numbers;
// the names and descriptions are here and in docs/metrics.md. Clients choose only one kind of label
// value: the keys that name scheduled jobs, of which a limited number is exported.
//
// The source of the lock metrics depends on the store:
//
//   - Holds and waiters come from the local lock table. With Redis, they are read at each scrape
//     and are absent while Redis is unavailable.
//   - Counters are kept by the single server, or by the leader of a cluster. With Redis, each
//     server counts the requests that it handles.
//   - Grants count only requests that create a hold. With Redis, they count every granted request,
//     even if its owner already held all keys.
//   - Expiries are counted by the single server or the leader. With Redis, they are counted in
//     Redis and reported by the next server that reads the count.
//   - Hold durations cover all holds; on disk, they start no earlier than the current leader's
//     term. With Redis, they cover only holds that were unlocked through this server, and are
//     measured with its wall clock and that of Redis.
//   - The oldest waiter is chosen only from the clients of this server.
package metrics
