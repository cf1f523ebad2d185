package raftfix

import (
	"bytes"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// KeyCurrentTerm is the stable store's key for Raft's current term.
var KeyCurrentTerm = []byte("CurrentTerm")

// errKeyNotFound is the error text by which Raft recognizes a missing key.
const errKeyNotFound = "not found"

// IsMissing reports whether err, returned by a stable store, means that the key does not exist.
func IsMissing(err error) bool { return err != nil && err.Error() == errKeyNotFound }

// Terms wraps Raft's stable store. It keeps Raft's heartbeat handler from changing the current
// term, and it caches the term that is on disk.
//
// Raft handles heartbeats outside its main goroutine, so that a slow disk does not delay them. In
// hashicorp/raft v1.7.3, the heartbeat handler and the main goroutine can each write a term at the
// same time. If the write of the older term finishes last, the term is rolled back. The node could
// then act as the leader of an earlier term than the one in which it was elected.
type Terms struct {
	raft.StableStore
	lock chan struct{} // mutex held while writing the term or handling a heartbeat
	term atomic.Uint64 // the term on disk
}

// NewTerms wraps stable and reads the current term from it.
func NewTerms(stable raft.StableStore) (*Terms, error) {
	t := &Terms{StableStore: stable, lock: make(chan struct{}, 1)}
	term, err := stable.GetUint64(KeyCurrentTerm)
	if err != nil && !IsMissing(err) {
		return nil, err
	}
	t.term.Store(term)
	return t, nil
}

// Current returns the term on disk.
func (t *Terms) Current() uint64 { return t.term.Load() }

// SetUint64 durably stores value.
func (t *Terms) SetUint64(key []byte, value uint64) error {
	if !bytes.Equal(key, KeyCurrentTerm) {
		return t.StableStore.SetUint64(key, value)
	}
	if value == t.term.Load() {
		// The term is unchanged, so there is nothing to write. Return without taking the lock, to
		// avoid a deadlock. Raft's heartbeat handler runs inside withTerm, which already holds the
		// lock, and the handler stores the unchanged term.
		return nil
	}
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	err := t.StableStore.SetUint64(key, value)
	if err == nil {
		t.term.Store(value)
	}
	return err
}

// withTerm checks that the given term is the term on disk. If so, it calls f and returns true. The
// term cannot change while f runs.
func (t *Terms) withTerm(term uint64, f func()) bool {
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	if t.term.Load() != term {
		return false
	}
	f()
	return true
}

// SetHeartbeatHandler registers Raft's fast path for heartbeats. The handler receives only
// heartbeats of the current term. Heartbeats of any other term go to Raft's main goroutine; see
// Terms for the reason.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.Network.SetHeartbeatHandler(func(rpc raft.RPC) {
		req, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if t.reject(rpc) || ok && t.options.Terms.withTerm(req.Term, func() { handle(rpc) }) {
			return
		}
		select {
		case t.received <- rpc:
		case <-t.closed:
		}
	})
}
