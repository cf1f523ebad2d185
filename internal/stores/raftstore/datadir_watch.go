package raftstore

import (
	"path/filepath"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/disk"
)

// When the data directory is gone, nothing that this node writes outlasts its process, so it must not promise that. It grants nothing
// new. Holds can be extended and unlocked, and a backup has all of them. In a cluster, the node no longer counts for a majority: it
// neither leads nor votes, and accepts no entries.

// goneInterval is the time between two checks of the data directory.
const dataDirCheckInterval = time.Second

// watchDir returns when the data directory is gone, or the store is closed.
func (s *Store) watchDataDir() {
	for timing.Sleep(s.ctx, dataDirCheckInterval) {
		// Twice, since a file system may be away for a moment.
		if !s.disk.IsLost() || !timing.Sleep(s.ctx, dataDirCheckInterval) || !s.disk.IsLost() {
			continue
		}
		remedy := "save the locks before you stop this server: holdfast backup > locks.backup, then holdfast restore locks.backup --data-dir DIR"
		if s.peers != nil {
			remedy = "replace this node: holdfast cluster remove " + s.members.identity.ID + ", then start it with --join; " +
				"if the cluster has no other node, save the locks first, with holdfast backup"
		}
		dir, _ := filepath.Abs(s.options.Dir)
		s.options.Logger.Error("the data directory was removed, moved, or covered by a mount: no new locks are granted, and the next start would not find the present ones",
			"dir", dir, "remedy", remedy)
		s.dataDirLost.Store(true)
		close(s.dataDirLostCh)
		return
	}
}

func errDataDirLost() *holdfast.Error {
	return holdfast.Unavailable(nil, "the data directory of this server was removed, moved, or covered by a mount; its log says what to do")
}

// refusesNew reports whether a command must be refused, since it would grant new holds after the data directory is gone.
func (s *Store) blockedByLostDataDir(cmd *table.Command) bool {
	return s.dataDirLost.Load() && (cmd.Op == table.Lock && !s.engine.HoldsAll(cmd) || cmd.Op == table.Transact && cmd.CreatesHolds())
}

// writeIdentity writes the identity of this node, but not into a directory that has taken the place of its own.
func (m *membership) writeIdentity(i *disk.Identity) error {
	if m.store.disk.IsLost() {
		return errDataDirLost()
	}
	return i.Write(m.store.options.Dir)
}
