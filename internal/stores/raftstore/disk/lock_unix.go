//go:build unix

package disk

import (
	"os"
	"syscall"
)

// lockFile takes an exclusive lock on file without blocking.
func lockFile(file *os.File) error {
	return syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}

// errLocked is returned by lockFile if another process holds the lock.
const errLocked = syscall.EWOULDBLOCK

// errQuota is returned by a write that exceeds the user's disk quota.
const errQuota = syscall.EDQUOT
