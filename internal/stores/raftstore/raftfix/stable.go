package raftfix

import (
	"bytes"
	"context"
	"log/slog"
	"runtime"

	"github.com/hashicorp/raft"

	"holdfast/internal/platform/durable"
)

// The stable store's keys for Raft's vote.
var KeyVoteTerm, KeyVoteCandidate = []byte("LastVoteTerm"), []byte("LastVoteCand")

// stableStore wraps the store for Raft's term and vote. It fixes two problems.
//
// First, Raft panics if it cannot write its term. A full disk may recover, so stableStore retries
// the write. Meanwhile the node neither votes nor leads, which is safe.
//
// Second, hashicorp/raft v1.7.3 saves a vote in two writes: the term, and then the candidate. A
// crash between the writes leaves the new term with the candidate of the previous vote. After the
// restart, Raft would vote for that candidate without comparing logs. stableStore therefore writes
// the candidate first. A crash then leaves the new candidate with an old term, which is harmless.
type stableStore struct {
	raft.StableStore
	closing  context.Context
	logger   *slog.Logger
	voteTerm uint64 // buffered until Raft writes the vote's candidate
}

// NewStable wraps Raft's stable store. Failed term writes are retried until closing is done.
func NewStable(closing context.Context, logger *slog.Logger, store raft.StableStore) raft.StableStore {
	return &stableStore{StableStore: store, closing: closing, logger: logger}
}

// Set durably stores value under key. If key is KeyVoteCandidate, Set then also writes the term of
// that vote, which SetUint64 has held back.
func (s *stableStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err == nil && bytes.Equal(key, KeyVoteCandidate) {
		err = s.StableStore.SetUint64(KeyVoteTerm, s.voteTerm)
	}
	return err
}

// SetUint64 durably stores value under key. The exception is the term of a vote (KeyVoteTerm): it
// is only kept in memory, and Set writes it after the vote's candidate.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, KeyVoteTerm) {
		s.voteTerm = value
		return nil
	}
	mustWrite(s.closing, s.logger, func() error { return s.StableStore.SetUint64(key, value) })
	return nil
}

// mustWrite calls write until it succeeds. It runs on Raft's main goroutine.
//
// The store may shut down (closing is done) before the write has succeeded. mustWrite cannot return
// in that case, because Raft cannot continue without the write and might panic on an error. It
// calls runtime.Goexit instead. The goroutine was about to be shut down anyway.
func mustWrite(closing context.Context, logger *slog.Logger, write func() error) {
	if durable.Retry(closing, logger, write) != nil {
		runtime.Goexit()
	}
}
