//go:build unix

package exit

import (
	"os/signal"
	"syscall"
	"time"
)

// WithSignal terminates this process with the signal s, provided that s was not ignored when the
// process started. If s was ignored, WithSignal simply returns.
func WithSignal(s syscall.Signal) {
	signal.Reset(s)
	if signal.Ignored(s) || syscall.Kill(syscall.Getpid(), s) != nil {
		return
	}
	time.Sleep(time.Second) // wait for the signal, which is delivered on another thread
}
