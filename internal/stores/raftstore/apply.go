package raftstore

import (
	"cmp"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
)

// encode serializes the commands of b as the data of one log entry.
func (s *Store) encode(b *pendingEntry) []byte {
	size := 0
	for _, p := range b.proposals {
		size += disk.EstimateSize(&p.cmd)
	}
	entry := disk.NewEntry(s.disk.Process, b.number, size)
	// To save space, only the entry's first command stores Time and ClockSteps. The other commands
	// get the same values when the entry is applied.
	at, set := b.wallTime.UnixMilli(), b.clockSet
	if b.floor != 0 {
		entry.Add(&table.Command{Op: table.RaiseVersion, Floor: b.floor, Time: at, ClockSteps: set})
		at, set = 0, 0
	}
	for _, p := range b.proposals {
		p.cmd.Time, p.cmd.ClockSteps = at, set
		entry.Add(&p.cmd)
		at, set = 0, 0
	}
	return entry.Finish()
}

// stateMachine adapts the lock table to [raft.FSM]. Raft calls Apply, Snapshot and Restore from a
// single goroutine. It calls Persist from another goroutine, concurrently with Apply.
type stateMachine struct{ s *Store }

// Apply applies a committed entry to the table. If this process proposed the entry, its commands
// are still in memory and are not decoded.
//
// Apply panics if the entry cannot be decoded, because skipping it would make this table diverge
// from the other replicas. Entries on disk are verified at startup, so only an entry received from
// another node can cause the panic.
func (m stateMachine) Apply(entry *raft.Log) any {
	process, number, encoded, err := disk.ReadEntry(entry.Data)
	if err == nil && process == m.s.disk.Process {
		if b, ok := m.s.entries.Load(number); ok && b.(*pendingEntry).claim() {
			m.applyOwn(b.(*pendingEntry), entry)
			return nil
		}
	}
	var commands []*table.Command
	if err == nil {
		commands, err = disk.DecodeCommands(encoded)
	}
	if err != nil {
		panic(fmt.Sprintf("entry %d of the log cannot be applied: %v", entry.Index, err))
	}
	m.s.versions.applied(entry, 0)
	now := appendTime(entry)
	led := m.appendedAsLeader(entry)
	var undelivered []table.Grant
	for _, cmd := range commands {
		cmd.Time, cmd.Process, cmd.ClockSteps = cmp.Or(commands[0].Time, now), process, commands[0].ClockSteps
		if !led {
			m.s.engine.ApplyReplicated(cmd)
			continue
		}
		_, grants := m.s.engine.ApplyAfterStepDown(cmd)
		undelivered = append(undelivered, grants...)
	}
	m.s.revokeUnclaimed(entry.Term, undelivered)
	if entry.Index >= m.s.disk.Last {
		m.s.engine.EndReplay() // a no-op after the first call
	}
	return nil
}

// appendTime returns when the leader appended entry, in Unix milliseconds, or zero if that is
// unknown. Some builds before 1.0 did not store [table.Command.Time], so Apply uses the
// append time for their entries.
func appendTime(entry *raft.Log) int64 {
	if entry.AppendedAt.IsZero() {
		return 0
	}
	return entry.AppendedAt.UnixMilli()
}

// applyOwn applies an entry that this process proposed, and completes the entry's proposals.
//
// This node may have lost leadership since it proposed the entry. The new leader may then have
// applied the entry some time ago and started the TTLs, so the holds could already have expired.
// Reporting success would be unsafe. Locks, extensions and transactions therefore fail with an
// unknown outcome, and their clients must retry at the new leader.
func (m stateMachine) applyOwn(b *pendingEntry, entry *raft.Log) {
	leads := m.s.raft.State() == raft.Leader
	now := b.wallTime.UnixMilli()
	m.s.versions.applied(entry, b.floor)
	if b.floor != 0 {
		m.s.engine.ApplyReplicated(&table.Command{
			Op: table.RaiseVersion, Floor: b.floor, Time: now, Process: m.s.disk.Process, ClockSteps: b.clockSet,
		})
	}
	var undelivered []table.Grant
	for _, p := range b.proposals {
		p.cmd.Time, p.cmd.Process, p.cmd.ClockSteps = now, m.s.disk.Process, b.clockSet
		if leads {
			p.outcome.result = m.s.engine.Apply(&p.cmd)
			continue
		}
		var grants []table.Grant
		p.outcome.result, grants = m.s.engine.ApplyAfterStepDown(&p.cmd)
		if p.cmd.Op == table.Lock || p.cmd.Op == table.Extend || p.cmd.Op == table.Transact {
			p.outcome.err = errUnknown(nil, "this node is no longer the leader")
		}
		undelivered = append(undelivered, grants...)
	}
	if m.appendedAsLeader(entry) {
		m.s.revokeUnclaimed(entry.Term, undelivered)
	}
	if len(b.proposals) < manyCommands {
		m.s.completeEntry(b)
	} else {
		m.s.running.Go(func() { m.s.completeEntry(b) })
	}
}

// appendedAsLeader reports whether this node appended entry during its most recent term as leader.
//
// Apply uses it to detect grants that no client has received. The proposals for this node's own
// entries are normally still in memory. If Apply has to decode such an entry instead, the proposals
// have already failed, and their clients never saw the entry's grants.
func (m stateMachine) appendedAsLeader(entry *raft.Log) bool {
	return m.s.peers != nil && entry.Term > 0 && entry.Term == m.s.term.Load()
}

// Restore replaces the table with the contents of a snapshot.
func (m stateMachine) Restore(from io.ReadCloser) error {
	defer from.Close()
	t, err := table.ReadSnapshot(from)
	if err != nil {
		return err
	}
	m.s.replaceTable(t)
	return nil
}
