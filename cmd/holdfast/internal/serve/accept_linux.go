package serve

import "syscall"

// deferAccept sets TCP_DEFER_ACCEPT. The kernel then hands over a connection only after the client
// has sent data or a second has passed.
//
// This helps at the connection limit, where the server reads a request only to reject it. The
// request has usually arrived by then, so the server does not have to wait for a slow client.
func deferAccept(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 1) // best effort
	})
}
