//go:build !linux

package serve

import "syscall"

// deferAccept does nothing, because TCP_DEFER_ACCEPT is specific to Linux.
func deferAccept(_, _ string, _ syscall.RawConn) error { return nil }
