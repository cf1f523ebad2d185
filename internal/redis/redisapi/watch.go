package redisapi

import (
	"slices"
	"sync/atomic"

	"holdfast"
	"holdfast/internal/access/auth"
)

// watchedKeys holds the keys that a connection watches, by lock name.
//
// A lock keeps its version when its value changes, so a change that has been undone leaves no trace
// in the store. The client may nevertheless have seen the intermediate state, and based its
// transaction on it. Every command of the connection therefore reports the states that it sees, and
// EXEC fails if any of them differed from the state at WATCH.
//
// Pipelined commands read the map concurrently. Only WATCH writes to it, and WATCH is a barrier.
type watchedKeys map[string]*watchedKey

type watchedKey struct {
	*entry              // the state at WATCH
	changed atomic.Bool // the connection has since seen another state
}

// observeRead records the state that e had when it was read from the store.
func (keys watchedKeys) observeRead(e *entry) {
	if w := keys[e.key]; w != nil && !e.sameAs(w.entry) {
		w.changed.Store(true)
	}
}

// observeWrites records the connection's own changes to entries, which have been committed.
func (keys watchedKeys) observeWrites(entries []*entry) {
	for _, e := range entries {
		if w := keys[e.key]; w != nil && e.changesValue() {
			w.changed.Store(true)
		}
	}
}

// observeGrant records the tokens that LOCK has returned.
func (keys watchedKeys) observeGrant(tokens []holdfast.Token) {
	for _, token := range tokens {
		if w := keys[token.Key]; w != nil && token.Version != w.version {
			w.changed.Store(true)
		}
	}
}

// observeListing records the locks that KEYS or SCAN has found for pattern in tx.
func (keys watchedKeys) observeListing(tx *txn, pattern string, locks []listedLock) {
	for name, w := range keys {
		database, key, _ := redisKey(name)
		if database != tx.database || !matches(pattern, key) || mayUse(tx.caller, auth.List, name) != nil {
			continue
		}
		i := slices.IndexFunc(locks, func(lock listedLock) bool { return lock.name == name })
		if listed := i >= 0; listed != w.held || listed && locks[i].value != w.before {
			w.changed.Store(true)
		}
	}
}

// watch implements WATCH. It records the state of keys, and EXEC does nothing if that state has
// changed.
func watch(s *session, j *job, keys []string) reply {
	if s.queued != nil {
		return errorf("WATCH inside MULTI is not allowed")
	}
	j.barrier, j.keys = true, s.names(keys)
	j.run = s.withRetries(j, step{keys: j.keys, effect: reads, run: func(tx *txn) (reply, error) {
		if s.watched == nil {
			s.watched = watchedKeys{}
		}
		for _, key := range keys {
			e, err := tx.load(key)
			if err != nil {
				return nil, err
			}
			if _, already := s.watched[e.key]; !already {
				s.watched[e.key] = &watchedKey{entry: e}
			}
		}
		return ok, nil
	}})
	return nil
}

func unwatch(s *session, _ *job, _ []string) reply {
	s.watched = nil
	return ok
}
