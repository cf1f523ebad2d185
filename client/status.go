package client

import (
	"context"
	"io"
	"net/http"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// Operations are the calls for those who operate the servers. Each [Client] has them.
type Operations struct{ client *Client }

// Ready returns nil if a server can serve requests, and otherwise why not.
func (o Operations) Ready(ctx context.Context) error {
	_, err := o.client.caller.Do(ctx, &rpc.Call{Method: http.MethodGet, Path: "readyz", ResponseField: "status"})
	return err
}

// Count returns the number of holds, and of requests that wait.
func (o Operations) Count(ctx context.Context) (holdfast.Count, error) {
	return callAndDecode(ctx, o.client, &rpc.Call{Method: http.MethodGet, Path: "count", ResponseField: "holds"}, wire.Read[holdfast.Count])
}

// Metrics writes the metrics of a server to w, in the text format of Prometheus.
func (o Operations) Metrics(ctx context.Context, w io.Writer) error {
	return o.client.copyTo(ctx, w, &rpc.Call{Method: http.MethodGet, Path: "metrics", ContentType: "text/plain"})
}
