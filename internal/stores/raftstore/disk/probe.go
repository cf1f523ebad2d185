package disk

import (
	"os"

	"holdfast/internal/platform/durable"
)

// probe tests the disk by writing and syncing one byte of the open LOCK file, whose content nothing
// reads. Unlike a new file, that needs neither a free descriptor nor the directory's path.
//
// A full disk passes the test, because the log has preallocated space and may still be writable.
func probe(lock *os.File) error {
	_, err := lock.WriteAt([]byte{'\n'}, 0)
	if err == nil {
		err = durable.SyncData(lock)
	}
	if isFull(err) {
		return nil
	}
	return err
}
