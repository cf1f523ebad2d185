package serve

import "syscall"

// deferAccept sets TCP_DEFER_ACCEPT, so that the kernel hands over a connection only after the
// client has sent data or a second has passed. At the connection limit, the server can then reject
// each new connection immediately instead of waiting for a slow client's request.
func deferAccept(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 1) // best effort
	})
}
