package serve

import (
	"context"
	"crypto/tls"
	"time"

	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/http/stream"
	"holdfast/internal/platform/listen"
)

// serveWhileOpening answers requests until the store is open: health checks succeed, and clients learn at once that the server is
// not ready. Reading a large state takes a while, and a node may wait for a cluster to join. stop leaves the listener open.
func serveWhileOpening(listener *listen.Listener, secure *tls.Config, options api.Options, self *self) (stop func()) {
	options.WaitingForCluster = self.waits.Load
	server := httpserver.New(noticing{api.New(nil, options), self}, options.Limits.Server, stream.MaxInFlight, options.Logger)
	ended := make(chan error, 1)
	go func() { ended <- serveOn(server, listener.Lend(), secure) }()
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // clients repeat interrupted requests
		<-ended                  // a persistent error also occurs in the service itself
	}
}
