//go:build unix && !linux

package redistest

import "syscall"

// killWithParent returns nil, because parent-death signals are used only on Linux.
func killWithParent() *syscall.SysProcAttr { return nil }
