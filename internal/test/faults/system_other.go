//go:build !linux

package faults

import (
	"errors"
	"syscall"
)

// killWithParent does nothing, because only Linux can tie a process to its parent.
func killWithParent(*syscall.SysProcAttr) {}

// NeedsFUSE returns an error, because the failing file system runs only on Linux.
func NeedsFUSE(string) error { return errors.New("a file system whose write-back fails needs Linux") }
