//go:build unix

package exit

import (
	"os/signal"
	"syscall"
	"time"
)

// WithSignal terminates this process with signal s. It returns if s was already ignored when the
// process started.
func WithSignal(s syscall.Signal) {
	signal.Reset(s)
	if signal.Ignored(s) || syscall.Kill(syscall.Getpid(), s) != nil {
		return
	}
	time.Sleep(time.Second) // wait for the signal, which is delivered on another thread
}
