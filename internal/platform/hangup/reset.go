package hangup

import (
	"crypto/tls"
	"net"
)

// ResetOnClose makes c send a TCP reset, and discard its unsent data, when it is closed or the
// process is killed. It does nothing unless c is a TCP connection, with or without TLS.
func ResetOnClose(c net.Conn) {
	switch c := c.(type) {
	case *tls.Conn:
		ResetOnClose(c.NetConn())
	case interface{ SetLinger(seconds int) error }:
		_ = c.SetLinger(0) // fails only if c is already closed
	}
}
