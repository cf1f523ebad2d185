package faults

import (
	"fmt"
	"os"
	"syscall"
)

// killWithParent makes the kernel kill a child process when the thread that started it exits.
func killWithParent(child *syscall.SysProcAttr) { child.Pdeathsig = syscall.SIGKILL }

// NeedsFUSE returns an error if a FUSE file system cannot be mounted at dir.
func NeedsFUSE(dir string) error {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("a file system whose write-back fails needs /dev/fuse: %w", err)
	}
	defer device.Close()
	if err := syscall.Mount("test", dir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", device.Fd())); err != nil {
		return fmt.Errorf("a file system whose write-back fails needs root, and the right to mount: %w", err)
	}
	return syscall.Unmount(dir, syscall.MNT_DETACH)
}
