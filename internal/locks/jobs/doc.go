// Package jobs derives the outcomes of job runs from ordinary locks. The lock table knows nothing
// about jobs; everything follows from three conventions that all clients share:
//
//   - A run holds the job's key. The last segment of its generated uid starts with "once-", which
//     distinguishes a running or lost run from an ordinary lock.
//   - A run that succeeds locks KEY/done, the done mark, before it unlocks the key.
//   - A run that fails or is skipped puts that outcome at the start of its note before it unlocks
//     the key. The note of a running or successful run is never changed.
//
// The last two conventions do not depend on the uid, so they also cover runs whose uid the user
// chose. The Python and TypeScript clients implement the same conventions in _once.py and once.ts.
//
// A scheduled job says in the note of each done mark when its next success is due; see [DueNote].
//
// An operator dismisses the failures of a run key by briefly locking it with a [DismissalNote].
package jobs
