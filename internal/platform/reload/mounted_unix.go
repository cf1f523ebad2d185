//go:build unix

package reload

import (
	"os"
	"syscall"
)

// hasNoName reports whether a file that is there has been removed from every directory.
func isUnlinked(info os.FileInfo) bool {
	if info == nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}
