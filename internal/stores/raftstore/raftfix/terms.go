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

// Terms wraps Raft's stable store. It caches the term on disk and keeps the heartbeat handler from
// changing it.
//
// Raft handles heartbeats outside its main goroutine, so that a slow disk does not delay them. In
// hashicorp/raft v1.7.3 both goroutines can write a term at once, and the older term wins if its
// write finishes last. The node could then lead in an earlier term than it was elected in.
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
		// The term is unchanged, so there is nothing to write. Taking the lock here could deadlock:
		// Raft's heartbeat handler stores the unchanged term while withTerm holds the lock.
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

// withTerm calls f if the term on disk equals term, and keeps the term from changing until f
// returns. It reports whether it called f.
func (t *Terms) withTerm(term uint64, f func()) bool {
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	if t.term.Load() != term {
		return false
	}
	f()
	return true
}

// SetHeartbeatHandler registers Raft's fast path for heartbeats. Only heartbeats of the current
// term take it; all others are passed to Raft's main goroutine.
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
