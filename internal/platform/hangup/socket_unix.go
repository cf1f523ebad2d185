//go:build unix && !linux

package hangup

import (
	"syscall"

	"golang.org/x/sys/unix"
)

func ended(s syscall.RawConn) bool {
	end := false
	s.Control(func(fd uintptr) {
		var next [1]byte
		n, _, err := unix.Recvfrom(int(fd), next[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		end = n == 0 && err == nil || err == unix.ECONNRESET || err == unix.EPIPE
	})
	return end
}

func deliveryOf(syscall.RawConn) (delivery, bool) { return delivery{}, false }
