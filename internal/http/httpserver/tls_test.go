package httpserver

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"testing"
	"time"

	"holdfast/internal/test/stalled"
)

func TestAbandonedHandshakeIsSkipped(t *testing.T) {
	stalled.WantAbandonedHandshakeSkipped(t, func(l net.Listener, config *tls.Config) {
		s := New(healthy{}, Limits{HeaderTimeout: time.Minute}, 1, slog.New(slog.DiscardHandler))
		go s.ServeTLS(l, config)
		t.Cleanup(func() { s.Shutdown(context.Background()) })
	})
}
