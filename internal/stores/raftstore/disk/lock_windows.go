package disk

import (
	"os"

	"golang.org/x/sys/windows"
)

// lockFile takes an exclusive lock on file without blocking.
func lockFile(file *os.File) error {
	const how = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	return windows.LockFileEx(windows.Handle(file.Fd()), how, 0, 1, 0, new(windows.Overlapped))
}

// errLocked is returned by lockFile if another process holds the lock.
const errLocked = windows.ERROR_LOCK_VIOLATION

// errQuota is returned by a write to a full disk. On Windows that error does not match ENOSPC.
const errQuota = windows.ERROR_DISK_FULL
