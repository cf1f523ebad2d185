//go:build unix

package redisapi

import (
	"net"
	"syscall"
)

// hasUnreadInput reports, without blocking, whether the socket below conn has received data that has
// not been read.
func hasUnreadInput(conn net.Conn) bool {
	switch conn := conn.(type) {
	case syscall.Conn:
		socket, err := conn.SyscallConn()
		if err != nil {
			return false
		}
		n := 0
		// Go's sockets do not block. After any error, including EAGAIN, n is not positive.
		socket.Control(func(fd uintptr) { n, _, _ = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) })
		return n > 0
	case interface{ NetConn() net.Conn }:
		return hasUnreadInput(conn.NetConn())
	}
	return false
}
