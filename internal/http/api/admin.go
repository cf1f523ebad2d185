package api

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net/http"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// Cluster is the administrative interface of the cluster that a server belongs to.
type Cluster interface {
	// Cluster returns the state of the nodes. It works even without a leader.
	Cluster(ctx context.Context) (holdfast.Cluster, error)

	// RemoveNode removes the node with the given id. It fails with CodeNotFound if there is no such
	// node, and with CodeInvalid if it is the only node.
	RemoveNode(ctx context.Context, id string) error

	// StepDown transfers leadership to another node. It fails with CodeInvalid if there is no other
	// node.
	StepDown(ctx context.Context) error
}

// cluster handles GET /cluster.
func (h *Handler) cluster(x *exchange) error {
	optional, err := x.boolean("optional")
	if err != nil {
		return err
	}
	if optional && h.options.Cluster == nil {
		// This server is not in a cluster. The client sent optional=true, so it does not consider
		// that an error. Respond with 204, because a browser would log a 404 as an error.
		x.writeHeader(http.StatusNoContent)
		return nil
	}
	if err := h.requireCluster(); err != nil {
		return err
	}
	return h.serveCluster(x)
}

// removeNode handles DELETE /cluster/nodes/{id}.
func (h *Handler) removeNode(x *exchange) error {
	return h.changeCluster(x, "remove node", x.key, func(ctx context.Context) error { return h.options.Cluster.RemoveNode(ctx, x.key) })
}

// stepDown handles POST /cluster/step-down, which takes no body.
func (h *Handler) stepDown(x *exchange) error {
	return h.changeCluster(x, "step down", "", func(ctx context.Context) error { return h.options.Cluster.StepDown(ctx) })
}

// changeCluster changes the cluster by calling the given function. It then writes an audit log
// entry, and responds with the new state.
func (h *Handler) changeCluster(x *exchange, action, node string, do func(context.Context) error) error {
	if err := h.requireCluster(); err != nil {
		return err
	}
	reason, err := x.reason()
	if err != nil {
		return err
	}
	err = do(x.request.Context())
	if !storeapi.HadNoEffect(err) {
		h.audit(x, action, slog.String("node", node), slog.String("reason", reason), slog.Bool("certain", err == nil))
	}
	if err != nil {
		return err
	}
	return h.serveCluster(x)
}

func (h *Handler) requireCluster() error {
	if h.options.Cluster == nil {
		return messages.MissingFeature("server is not a node of a cluster: it was started without --node-id and --peer-addr")
	}
	return nil
}

func (h *Handler) serveCluster(x *exchange) error {
	cluster, err := h.options.Cluster.Cluster(x.request.Context())
	if err != nil {
		return err
	}
	x.out = wire.AppendCluster(x.out, cluster)
	return nil
}

var typeBytes = []string{"application/octet-stream"}

// backup handles GET /backup. It streams the whole state in the store's own format, which ends with
// a checksum so that truncation can be detected.
func (h *Handler) backup(x *exchange) error {
	if h.options.Backup == nil {
		return messages.MissingFeature("store has no state to back up")
	}
	reason, err := x.reason()
	if err != nil {
		return err
	}
	if x.request.Method == http.MethodHead {
		x.startStreaming(typeBytes)
		return nil
	}
	out := bufio.NewWriterSize(lazyHeaderWriter{x}, 1<<16)
	err = h.options.Backup(x.request.Context(), out)
	if err == nil {
		err = out.Flush()
	}
	if x.headerSent() {
		h.audit(x, "backup", slog.String("reason", reason), slog.Bool("whole", err == nil))
	}
	return err
}

// lazyHeaderWriter streams a response, and delays its header until the first write. An error before
// that point can still be reported in an error response.
type lazyHeaderWriter struct{ x *exchange }

var errClientDisconnected = errors.New("the client has disconnected")

func (l lazyHeaderWriter) Write(b []byte) (int, error) {
	if !l.x.headerSent() {
		l.x.startStreaming(typeBytes)
	}
	if !l.x.send(b) {
		return 0, errClientDisconnected
	}
	return len(b), nil
}
