package redistest

import "syscall"

// killWithParent returns process attributes that make the kernel kill the child when its parent
// exits, even after a crash.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
