package run

import "syscall"

// ownGroup returns attributes that start a command in its own process group. They also make the
// kernel kill the command if this process dies, so that it never runs unsupervised.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
