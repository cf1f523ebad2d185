package client

import (
	"context"
	"io"
	"net/http"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// Cluster returns the state of the cluster as seen by the node that responds. A server that is not
// part of a cluster returns CodeNotFound.
func (o Operations) Cluster(ctx context.Context) (holdfast.Cluster, error) {
	return callAndDecode(ctx, o.client, &rpc.Call{Method: http.MethodGet, Path: "cluster", ResponseField: "id"}, wire.Read[holdfast.Cluster])
}

// RemoveNode removes a node from the cluster. The node stops, and its data directory cannot be used
// again. The reason is written to the server's log and may be empty.
func (o Operations) RemoveNode(ctx context.Context, id, reason string) error {
	return o.client.changeCluster(ctx, reason, &rpc.Call{
		Method: http.MethodDelete, Path: "cluster/nodes/" + id, EscapedPath: "cluster/nodes/" + pathSegment(id),
	})
}

// StepDown asks the leader to transfer its leadership to another node. The reason is written to the
// server's log and may be empty.
func (o Operations) StepDown(ctx context.Context, reason string) error {
	return o.client.changeCluster(ctx, reason, &rpc.Call{Method: http.MethodPost, Path: "cluster/step-down"})
}

// changeCluster sends a call that changes the cluster. The call is not idempotent, so it is not
// retried if it may have succeeded.
func (c *Client) changeCluster(ctx context.Context, reason string, call *rpc.Call) error {
	if err := holdfast.ValidReason(reason); err != nil {
		return err
	}
	call.Query, call.ResponseField, call.NoRetry = queryOf(map[string]any{"reason": reason}), "id", true
	_, err := callAndDecode(ctx, c, call, wire.Read[holdfast.Cluster])
	return err
}

// Backup writes a snapshot of the servers' entire state to w. The snapshot is taken after the call
// starts and includes a checksum. The output is complete only if Backup returns nil; it does not
// retry if the connection breaks after the first byte. The reason is written to the server's log
// and may be empty.
func (o Operations) Backup(ctx context.Context, w io.Writer, reason string) error {
	if err := holdfast.ValidReason(reason); err != nil {
		return err
	}
	return o.client.copyTo(ctx, w, &rpc.Call{Method: http.MethodGet, Path: "backup", Query: queryOf(map[string]any{"reason": reason})})
}

// copyTo sends call and streams the response body to w.
func (c *Client) copyTo(ctx context.Context, w io.Writer, call *rpc.Call) error {
	response, err := c.caller.Open(ctx, call)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(w, response.Body)
	return err
}
