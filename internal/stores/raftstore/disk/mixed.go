package disk

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// isMixed reports whether a restored directory has been copied over the older data directory dir. A
// restore starts again at a low index, so a leftover snapshot would count as the newest and replace
// the backup.
//
// The log then conflicts with that snapshot, as after a follower's crash; see dropConflicting. But
// it is the log of a single server, which never receives a snapshot from a leader. A single server's
// own snapshots all list the same member, with an address that is random for each directory.
//
// isMixed returns false if it cannot read what it needs. The other checks report damage that matters.
func (d *Disk) isMixed(dir string, newest *raft.SnapshotMeta) bool {
	first, last, err := d.conflictingEntries(newest)
	if err != nil || last == 0 {
		return false
	}
	// Find the snapshots that the log continues. Snapshots.List would return only the two newest.
	ids, _ := fs.Glob(os.DirFS(filepath.Join(dir, "snapshots")), "*-*-*")
	for _, id := range ids {
		base, file, err := d.Snapshots.Open(id)
		if err != nil {
			continue
		}
		file.Close()
		if _, conflict, err := d.conflictingEntries(base); err != nil || conflict != 0 || base.Index+1 < first {
			continue
		}
		members := base.Configuration.Servers
		if len(members) == 1 && members[0].ID == SingleNodeID && !slices.Equal(members, newest.Configuration.Servers) {
			return d.logKeepsMembers()
		}
	}
	return false
}

// logKeepsMembers reports whether the log is readable and contains no membership change. The log of
// a single server that has grown into a cluster records how the other nodes joined.
func (d *Disk) logKeepsMembers() bool {
	changed := false
	err := d.EachEntry(0, func(entry *raft.Log) error {
		changed = changed || entry.Type == raft.LogConfiguration
		return nil
	})
	return err == nil && !changed
}
