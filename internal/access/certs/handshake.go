package certs

import (
	"errors"
	"io"
	"syscall"
)

// LeftBeforeHandshake reports whether err means that the peer disconnected without completing the
// TLS handshake. Load balancer health checks do that routinely, so it does not merit a warning.
func LeftBeforeHandshake(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
