package fence_test

import "syscall"

// quitWithParent returns process attributes that shut PostgreSQL down when the test process exits.
func quitWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT} }
