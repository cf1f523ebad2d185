package raftfix

import (
	"bytes"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// KeyCurrentTerm is the key under which raft keeps its term.
var KeyCurrentTerm = []byte("CurrentTerm")

// errKeyNotFound is the text by which raft recognises that a key has no value.
const errKeyNotFound = "not found"

// IsMissing reports whether an error of a stable store means that a key has no value.
func IsMissing(err error) bool { return err != nil && err.Error() == errKeyNotFound }

// Terms is raft's stable store. It knows the term on disk, and keeps heartbeats from changing
// it.
//
// Raft handles heartbeats concurrently with its main goroutine, so that a slow disk does not delay them. In hashicorp/raft
// v1.7.3, both may write a term at the same time, and the older term remains if its write ends last. The node could then lead in
// an earlier term than the one in which it was elected.
type Terms struct {
	raft.StableStore
	lock chan struct{} // held while a term is written, and while a heartbeat is handled
	term atomic.Uint64 // on disk
}

func NewTerms(stable raft.StableStore) (*Terms, error) {
	t := &Terms{StableStore: stable, lock: make(chan struct{}, 1)}
	term, err := stable.GetUint64(KeyCurrentTerm)
	if err != nil && !IsMissing(err) {
		return nil, err
	}
	t.term.Store(term)
	return t, nil
}

func (t *Terms) Current() uint64 { return t.term.Load() }

// SetUint64 returns when the value is on disk.
func (t *Terms) SetUint64(key []byte, value uint64) error {
	if !bytes.Equal(key, KeyCurrentTerm) {
		return t.StableStore.SetUint64(key, value)
	}
	if value == t.term.Load() {
		return nil // a heartbeat reaches this point with the lock held, and must not write
	}
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	err := t.StableStore.SetUint64(key, value)
	if err == nil {
		t.term.Store(value)
	}
	return err
}

// during calls f while the term on disk is this one, and keeps the term from changing until f returns. If the term is another
// one, it returns false.
func (t *Terms) withTerm(term uint64, f func()) bool {
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	if t.term.Load() != term {
		return false
	}
	f()
	return true
}

// SetHeartbeatHandler sets the function that handles heartbeats outside raft's main goroutine.
// Heartbeats of another term than the current one go to the main goroutine.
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
