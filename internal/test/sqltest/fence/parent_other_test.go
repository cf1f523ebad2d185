//go:build !linux

package fence_test

import "syscall"

// quitWithParent returns empty attributes, because parent-death signals are used only on Linux.
func quitWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
