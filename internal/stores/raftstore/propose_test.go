package raftstore

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
)

func TestAllKeysOfCommandCount(t *testing.T) {
	p := proposal{cmd: table.Command{Keys: make([]holdfast.Ask, 1), Tokens: make([]holdfast.Token, 20), Ended: make([]table.OwnedToken, 300)}}
	if got := p.keys(); got != 321 {
		t.Errorf("%d keys", got)
	}
}

// The log writes entries of any size, but cannot read back very large entries. The acknowledged
// locks in such an entry would be lost at the next start.
func TestEntryIsNoLargerThanLogCanRead(t *testing.T) {
	t.Parallel()
	s := &Store{queue: make(chan *proposal, queueLength), disk: &disk.Disk{}}
	long := func(name string, most int) string { return name + strings.Repeat("x", most-len(name)) }
	asks := make([]holdfast.Ask, holdfast.MaxKeys)
	for i := range asks {
		asks[i].Key = long(fmt.Sprint(i), holdfast.MaxKey)
	}
	largest := table.Command{Op: table.Lock, UID: long("", holdfast.MaxUID), Keys: asks, Exp: holdfast.MaxExp, Note: long("", holdfast.MaxNote)}
	for range 2 * maxEntryKeys / holdfast.MaxKeys {
		s.queue <- &proposal{cmd: largest}
	}
	for entries := 1; len(s.queue) > 0; entries++ {
		gathered := s.gather(<-s.queue, new(entryPause))
		if entry := s.encode(newPendingEntry(1, gathered, nil)); len(entry) > segment.MaxEntrySize/8 {
			t.Fatalf("entry %d has %d bytes in %d commands", entries, len(entry), len(gathered))
		}
	}
}

// A leader that loses the leadership may have sent an entry to others, and the next leader then applies it.
func TestOutcomeOfFailedEntry(t *testing.T) {
	for cause, unknown := range map[error]bool{
		raft.ErrNotLeader:                    false,
		raft.ErrLeadershipTransferInProgress: false,
		raft.ErrEnqueueTimeout:               false,
		raft.ErrLeadershipLost:               true,
		raft.ErrRaftShutdown:                 true,
		syscall.EIO:                          true,
	} {
		if err := entryError(cause); holdfast.ErrorCode(err) != holdfast.CodeUnavailable || isUnknown(err) != unknown {
			t.Errorf("%v: got %v, want unavailable with an unknown outcome: %v", cause, err, unknown)
		}
	}
}

// While an old entry is being applied, watchWrites may be about to time out its commands. If their
// proposals were reused, the timeout error would reach another request.
func TestProposalsOfLateEntryAreNotUsedAgain(t *testing.T) {
	s := openInMemory(t)
	for range 100 {
		old := s.newProposal(table.Command{Op: table.Unlock, UID: "one"})
		entry := newPendingEntry(1, []*proposal{old}, func() {})
		entry.startedAt = time.Now().Add(-2 * s.options.Timeout)
		s.completeEntry(entry)
		if _, err := old.Receive(); err != nil {
			t.Fatal(err)
		}
		next := s.newProposal(table.Command{Op: table.Lock, UID: "two"})
		if next == old {
			t.Fatal("the proposal was reused for another request")
		}
	}
}
