//go:build unix

package run

import (
	"syscall"
	"testing"
)

// bsdStatus decodes a wait status as package syscall does on macOS and the BSDs.
type bsdStatus syscall.WaitStatus

func (w bsdStatus) Exited() bool   { return w&0x7f == 0 }
func (w bsdStatus) Signaled() bool { return w&0x7f != 0 && w&0x7f != 0x7f }

func (w bsdStatus) StopSignal() syscall.Signal {
	if s := syscall.Signal(w >> 8); w&0x7f == 0x7f && s != syscall.SIGSTOP {
		return s
	}
	return -1
}

func TestStoppedCommandDoesNotCountAsExited(t *testing.T) {
	// Linux and the BSDs encode these statuses alike, but Go decodes them differently.
	stop := func(s syscall.Signal) syscall.WaitStatus { return syscall.WaitStatus(s)<<8 | 0x7f }
	for name, test := range map[string]struct {
		status syscall.WaitStatus
		want   syscall.Signal // zero if the command has ended
	}{
		"status 0":   {0, 0},
		"status 127": {127 << 8, 0},
		"SIGKILL":    {syscall.WaitStatus(syscall.SIGKILL), 0},
		"core dump":  {syscall.WaitStatus(syscall.SIGQUIT) | 0x80, 0},
		"SIGSTOP":    {stop(syscall.SIGSTOP), syscall.SIGSTOP},
		"SIGTSTP":    {stop(syscall.SIGTSTP), syscall.SIGTSTP},
		"SIGTTIN":    {stop(syscall.SIGTTIN), syscall.SIGTTIN},
	} {
		for system, status := range map[string]waitStatus{"this system": test.status, "BSD": bsdStatus(test.status)} {
			if got, stopped := stoppedBy(status); got != test.want || stopped != (test.want != 0) {
				t.Errorf("%s on %s: got signal %d and stopped=%t, want signal %d", name, system, got, stopped, test.want)
			}
		}
	}
}
