package run

import (
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// catchTTIN catches SIGTTIN, so that the signal no longer stops this process, and returns the
// channel that receives it. If SIGTTIN is already ignored, catchTTIN changes nothing and returns
// nil, so that the command inherits the ignored signal.
func catchTTIN() chan os.Signal {
	self, err := readProcess(os.Getpid())
	if err == nil && self.ignores(syscall.SIGTTIN) {
		return nil
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTTIN)
	return signals
}

// withDefaultTTIN temporarily restores the default action of SIGTTIN, which is to stop this
// process, and calls the given function. It uses a system call, because package os/signal cannot
// restore the default action of a caught signal.
//
// Stopping with SIGSTOP would be simpler, but has two problems:
//
//   - A parent such as sudo or an outer "holdfast run" hands over the terminal only if its child was
//     stopped by SIGTTIN.
//   - SIGSTOP stops a process even if there is no shell that could resume it.
func withDefaultTTIN(stop func()) {
	var defaultAction, previous sigaction
	if err := setSigaction(syscall.SIGTTIN, &defaultAction, &previous); err != nil {
		// This process cannot be stopped, which is safe: it keeps running and renewing the lock.
		return
	}
	stop()
	if err := setSigaction(syscall.SIGTTIN, &previous, nil); err != nil {
		signal.Ignore(syscall.SIGTTIN)
	}
}

// sigaction is large enough for the kernel's struct sigaction on every architecture. Its zero value
// selects the default action.
type sigaction [8]uint64

func setSigaction(s syscall.Signal, action, previous *sigaction) error {
	maskSize := uintptr(8)
	if strings.HasPrefix(runtime.GOARCH, "mips") {
		maskSize = 16
	}
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s),
		uintptr(unsafe.Pointer(action)), uintptr(unsafe.Pointer(previous)), maskSize, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}
