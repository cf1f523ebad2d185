package redisapi

import (
	"crypto/tls"
	"net"
	"testing"

	"holdfast/internal/test/stalled"
)

func TestAbandonedHandshakeIsSkipped(t *testing.T) {
	stalled.WantAbandonedHandshakeSkipped(t, func(l net.Listener, config *tls.Config) {
		serveOn(t, New(newMemory(t), Options{TLS: config}), l)
	})
}
