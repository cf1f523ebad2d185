//go:build !linux

package arrival

import (
	"errors"
	"net"
)

// Track returns l itself: only Linux is supported.
func (t *Tracker) Track(l net.Listener) (net.Listener, error) { return l, nil }

type poller struct{}

func (*poller) add(int) error                  { return errors.ErrUnsupported }
func (*poller) poll(func(fd int, hungUp bool)) {}
func (*poller) close()                         {}

func hasInput(int) bool { return false }
