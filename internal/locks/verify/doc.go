// Package verify checks a recording of a lock service's activity against the numbered rules in
// internal/README.md. It detects conflicting owners of a key, semaphores that granted too many
// permits, fencing tokens (versions) that decreased, and waiters that were overtaken.
//
// [StreamChecker] checks events in order and keeps state only for keys in use. It reports a
// violation only if missing events cannot explain it. A missing event may have ended a hold, so the
// checker discards its state at each gap in the events. The [Report] lists what could not be
// checked.
//
// [HistoryChecker] checks a server's history of past holds, ordering them by version.
package verify
