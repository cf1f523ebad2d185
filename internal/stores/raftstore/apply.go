package raftstore

import (
	"cmp"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
)

func (s *Store) encode(b *pendingEntry) []byte {
	entry := disk.NewEntry(s.disk.Process, b.number, len(b.proposals))
	at, set := b.startedAt.UnixMilli(), b.clockSet // only the first command carries them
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

// stateMachine is the lock table as raft's state machine. Raft calls Apply, Snapshot and
// Restore from one goroutine, and Persist from another one, concurrently with Apply.
type stateMachine struct{ s *Store }

// Apply applies an entry. Commands of this process need no decoding.
//
// An entry that cannot be decoded ends the process: without it, this table would differ from the tables of all other nodes.
// Entries on disk are checked at the start, so only an entry from another node can cause this.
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
		m.s.engine.EndReplay() // only the first call has anything to do
	}
	return nil
}

// timeOf returns the time at which a leader appended an entry to its log; zero if it is not known. In entries of servers up to ab2d4f92
// it stands for [table.Command.Time].
func appendTime(entry *raft.Log) int64 {
	if entry.AppendedAt.IsZero() {
		return 0
	}
	return entry.AppendedAt.UnixMilli()
}

// applyOwn applies and answers the commands of this process. If this node no longer leads, the holds may have expired at the next
// leader, which may have started their time to live earlier. So the answer to locks and extensions is that the outcome is
// unknown, and clients have to ask the new leader.
func (m stateMachine) applyOwn(b *pendingEntry, entry *raft.Log) {
	leads := m.s.raft.State() == raft.Leader
	now := b.startedAt.UnixMilli()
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
			p.applied.result = m.s.engine.Apply(&p.cmd)
			continue
		}
		var grants []table.Grant
		p.applied.result, grants = m.s.engine.ApplyAfterStepDown(&p.cmd)
		if p.cmd.Op == table.Lock || p.cmd.Op == table.Extend || p.cmd.Op == table.Transact {
			p.applied.err = errUnknown(nil, "this node no longer leads")
		}
		undelivered = append(undelivered, grants...)
	}
	if m.appendedAsLeader(entry) {
		m.s.revokeUnclaimed(entry.Term, undelivered)
	}
	reply := func() { m.s.completeEntry(b, func(p *proposal) outcome { return p.applied }) }
	if len(b.proposals) < manyCommands {
		reply()
	} else {
		m.s.running.Go(reply)
	}
}

// hasLedIn reports whether this node appended the entry to the log as the leader. If it applies the entry as a follower, it has
// delivered none of the grants in it.
func (m stateMachine) appendedAsLeader(entry *raft.Log) bool {
	return m.s.peers != nil && entry.Term > 0 && entry.Term == m.s.term.Load()
}

// Restore replaces the table with that of a snapshot.
func (m stateMachine) Restore(from io.ReadCloser) error {
	defer from.Close()
	t, err := table.ReadSnapshot(from)
	if err != nil {
		return err
	}
	m.s.replaceTable(t)
	return nil
}
