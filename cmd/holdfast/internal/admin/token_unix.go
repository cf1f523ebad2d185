//go:build unix

package admin

import (
	"io/fs"
	"os"
	"syscall"
)

// copyOwner gives file the same owner and group as original.
func copyOwner(file *os.File, original fs.FileInfo) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	current, owner := info.Sys().(*syscall.Stat_t), original.Sys().(*syscall.Stat_t)
	if current.Uid == owner.Uid && current.Gid == owner.Gid {
		return nil
	}
	return file.Chown(int(owner.Uid), int(owner.Gid))
}
