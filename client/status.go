package client

import (
	"context"
	"io"
	"net/http"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// Operations provides the administrative calls. It is embedded in [Client].
type Operations struct{ client *Client }

// Ready returns nil if a server is ready to serve requests, and otherwise an error that says why
// none is.
func (o Operations) Ready(ctx context.Context) error {
	_, err := o.client.caller.Do(ctx, &rpc.Call{Method: http.MethodGet, Path: "readyz", ResponseField: "status"})
	return err
}

// Count returns the number of holds and of waiting requests.
func (o Operations) Count(ctx context.Context) (holdfast.Count, error) {
	return callAndDecode(ctx, o.client, &rpc.Call{Method: http.MethodGet, Path: "count", ResponseField: "holds"}, wire.Read[holdfast.Count])
}

// Metrics writes one server's metrics to w in the Prometheus text format.
func (o Operations) Metrics(ctx context.Context, w io.Writer) error {
	return o.client.copyTo(ctx, w, &rpc.Call{Method: http.MethodGet, Path: "metrics", ContentType: "text/plain"})
}
