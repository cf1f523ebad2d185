// Package history records past locks: who held a key and when, how each hold ended, which requests
// left the queue without a grant, and which were rejected as deadlocks.
//
// A [Memory] has a size limit and groups keys by [Prefix]. When it is full, it drops the older half
// of the records of the busiest key in the largest group. A key that is locked once a day thus
// keeps its recent owners while others are locked a thousand times a second, and a flood of
// one-time keys does not evict keys with other prefixes.
//
// A record is written only when a hold ends. Current holds, and their grant times, come from the
// table.
package history
