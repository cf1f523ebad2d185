// Package verify checks a recording of a lock service's activity against the rules. It detects
// conflicting owners of a key, fencing tokens (versions) that decreased, and waiters that were
// overtaken.
//
// [StreamChecker] checks events in order and keeps state only for keys in use. A missing event may
// have ended a hold, so the checker discards its state at each gap, and the [Report] lists what
// could not be checked. It reports only violations that no missing event could explain.
//
// [HistoryChecker] checks a server's history of past holds, ordering them by version.
package verify
