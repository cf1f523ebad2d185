//go:build unix

package reload

import (
	"os"
	"syscall"
)

// isUnlinked reports whether info describes a file that has no directory entry left.
func isUnlinked(info os.FileInfo) bool {
	if info == nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}
