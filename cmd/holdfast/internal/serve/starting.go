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

// serveWhileOpening serves requests on listener while the store is opening, which can take a while
// if the state is large or the node is waiting to join a cluster. Liveness checks succeed, and
// other requests fail immediately as not ready. The returned function stops serving but leaves
// listener open.
func serveWhileOpening(listener *listen.Listener, secure *tls.Config, options api.Options, self *selfProbe) (stop func()) {
	options.WaitingForCluster = self.joining.Load
	server := httpserver.New(selfProbeHandler{api.New(nil, options), self}, options.Limits.Server, stream.MaxInFlight, options.Logger)
	ended := make(chan error, 1)
	go func() { ended <- serveOn(server, listener.Lend(), secure) }()
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // a request that is cut off is retried by its client
		// Ignore the error from serving. If the problem persists, the main server runs into it too
		// and reports it.
		<-ended
	}
}
