//go:build !unix

package busypoll

import (
	"net"
	"time"
)

// newPollingConn returns c unchanged, because busy polling requires poll(2).
func newPollingConn(c net.Conn, _ time.Duration) net.Conn { return c }
