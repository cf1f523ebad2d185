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

// NewStable wraps Raft's stable store. Failed term writes are retried until the closing context is
// done.
func NewStable(closing context.Context, logger *slog.Logger, store raft.StableStore) raft.StableStore {
	return &stableStore{StableStore: store, closing: closing, logger: logger}
}

// Set durably stores a value. If the key is KeyVoteCandidate, Set writes the candidate first, and
// then the vote's term, which SetUint64 has saved in s.voteTerm.
func (s *stableStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err == nil && bytes.Equal(key, KeyVoteCandidate) {
		err = s.StableStore.SetUint64(KeyVoteTerm, s.voteTerm)
	}
	return err
}

// SetUint64 stores a value in one of two ways, depending on the key:
//   - The term of a vote (KeyVoteTerm) must not reach the disk before the vote's candidate.
//     SetUint64 saves it in s.voteTerm, and Set writes it when Raft stores the candidate.
//   - Any other value is written to disk before SetUint64 returns.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, KeyVoteTerm) {
		s.voteTerm = value
		return nil
	}
	mustWrite(s.closing, s.logger, func() error { return s.StableStore.SetUint64(key, value) })
	return nil
}

// mustWrite retries the write function until it succeeds or the store shuts down. It runs on Raft's
// main goroutine.
//
// On shutdown, which cancels the closing context, mustWrite ends the goroutine with runtime.Goexit
// instead of returning. Raft cannot continue without the write and might panic on an error. The
// goroutine was about to be shut down anyway.
func mustWrite(closing context.Context, logger *slog.Logger, write func() error) {
	if durable.Retry(closing, logger, write) != nil {
		runtime.Goexit()
	}
}
