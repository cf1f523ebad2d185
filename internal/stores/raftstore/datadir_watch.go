package raftstore

import (
	"path/filepath"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/disk"
)

// If the data directory is removed, moved or covered by a mount, nothing that this node writes will
// survive a restart. The node therefore stops granting new locks. Existing holds can still be
// extended, released and backed up. A cluster node also stops counting toward the quorum: it does
// not lead, vote or accept entries.

// dataDirCheckInterval is the time between two checks of the data directory.
const dataDirCheckInterval = time.Second

// watchDataDir checks the data directory until it is lost or the store is closed.
func (s *Store) watchDataDir() {
	for timing.Sleep(s.ctx, dataDirCheckInterval) {
		// Require two failed checks, because a file system can be briefly unavailable.
		if !s.disk.IsLost() || !timing.Sleep(s.ctx, dataDirCheckInterval) || !s.disk.IsLost() {
			continue
		}
		remedy := "save the locks before you stop this server: holdfast backup --output locks.backup, then holdfast restore locks.backup --data-dir DIR"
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

// blockedByLostDataDir reports whether cmd must be rejected because the data directory has been
// lost. Only commands that would create new holds are rejected.
func (s *Store) blockedByLostDataDir(cmd *table.Command) bool {
	return s.dataDirLost.Load() && (cmd.Op == table.Lock && !s.engine.HoldsAll(cmd) || cmd.Op == table.Transact && cmd.CreatesHolds())
}

// writeIdentity persists the node's identity. It fails if the data directory is lost, because the
// path may now lead to another server's directory.
func (m *membership) writeIdentity(i *disk.Identity) error {
	if m.store.disk.IsLost() {
		return errDataDirLost()
	}
	return i.Write(m.store.options.Dir)
}
