package netns

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// enter calls f on a thread that is in the namespace. The sockets that f opens stay there.
// Goroutines that f starts do not run in the namespace.
func (s *namespace) enter(f func() error) error {
	if err := s.ctx.Err(); err != nil {
		return fmt.Errorf("the host is off: %w", err)
	}
	target, err := os.Open(s.path())
	if err != nil {
		return err
	}
	defer target.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	original, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer original.Close()
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		return os.NewSyscallError("setns", err)
	}
	result := f()
	if err := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(err) // other goroutines would run in the wrong namespace
	}
	return result
}
