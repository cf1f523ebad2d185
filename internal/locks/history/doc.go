// Package history records past locks: who held a key and when, how each hold ended, which requests
// left the queue without a grant, and which were rejected as deadlocks.
//
// A [Memory] stores the records, up to a size limit. It groups keys by [Prefix]. When it is full,
// it picks the largest group, and in that group the busiest key. It then drops the older half of
// that key's records. This policy has two benefits:
//   - A key that is locked once a day keeps its records, even while other keys are locked a
//     thousand times a second.
//   - A flood of keys that are used only once does not evict keys with other prefixes.
//
// The keys of jobs and all other keys can each claim half of the limit. In addition, a
// [jobs.Ledger] keeps the latest outcomes of each job, regardless of the limit.
//
// The record of a hold is written only when the hold ends. Current holds, and their grant times,
// come from the table.
package history
