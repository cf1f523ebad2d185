package raftsim

import (
	"errors"
	"os"
	"testing"

	"holdfast/internal/platform/durable"
)

// ErrNotSynced is the error of a sync that Syncs.Fails has selected to fail.
var ErrNotSynced = errors.New("not on disk")

// Syncs records which files and directories are synced while a test runs.
type Syncs struct {
	Names []string
	Fails func(name string) bool // reports whether syncing the named file should fail
}

// WatchSyncs records syncs until the test ends.
func WatchSyncs(t testing.TB) *Syncs {
	s := &Syncs{Fails: func(string) bool { return false }}
	sync := durable.Sync
	t.Cleanup(func() { durable.Sync = sync })
	durable.Sync = func(file *os.File) error {
		s.Names = append(s.Names, file.Name())
		if s.Fails(file.Name()) {
			return ErrNotSynced
		}
		return sync(file)
	}
	return s
}
