package serve

import (
	"fmt"
	"os"
	"syscall"
)

// fileID returns the device and inode numbers of file in the format of JOURNAL_STREAM.
func fileID(file *os.File) string {
	info, err := file.Stat()
	if err != nil {
		return ""
	}
	is := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", is.Dev, is.Ino)
}
