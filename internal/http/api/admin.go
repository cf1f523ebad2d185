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
)

// Cluster is the cluster to which a service belongs.
type Cluster interface {
	// Cluster returns the nodes. It works without a leader, too.
	Cluster(ctx context.Context) (holdfast.Cluster, error)

	// RemoveNode removes a node. It fails with CodeNotFound if the cluster has no such
	// node, and with CodeInvalid if it has no other.
	RemoveNode(ctx context.Context, id string) error

	// StepDown makes another node the leader. It fails with CodeInvalid if there is none.
	StepDown(ctx context.Context) error
}

// cluster is GET /cluster.
func (h *Handler) cluster(x *exchange) error {
	optional, err := x.boolean("optional")
	if err != nil {
		return err
	}
	if optional && h.options.Cluster == nil {
		x.writeHeader(http.StatusNoContent) // browsers log each 404 as an error
		return nil
	}
	if err := h.requireCluster(); err != nil {
		return err
	}
	return h.serveCluster(x)
}

// removeNode is DELETE /cluster/nodes/{id}.
func (h *Handler) removeNode(x *exchange) error {
	return h.changeCluster(x, "remove node", x.key, func(ctx context.Context) error { return h.options.Cluster.RemoveNode(ctx, x.key) })
}

// stepDown is POST /cluster/step-down. It takes no body.
func (h *Handler) stepDown(x *exchange) error {
	return h.changeCluster(x, "step down", "", func(ctx context.Context) error { return h.options.Cluster.StepDown(ctx) })
}

// change changes the cluster, logs an audit line, and answers with the new state.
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
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "path: this server is not a node of a cluster: it was started without --node-id and --peer-addr"}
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

// backup is GET /backup: the whole state in the format of the store. It ends with a checksum, which shows that it is complete.
func (h *Handler) backup(x *exchange) error {
	if h.options.Backup == nil {
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "path: this store keeps nothing that a backup would help"}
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

// lateStart writes an endless answer, whose header it sends with the first byte. Until
// then an error can be answered with a refusal.
type lazyHeaderWriter struct{ x *exchange }

var errClientDisconnected = errors.New("the client has gone")

func (l lazyHeaderWriter) Write(b []byte) (int, error) {
	if !l.x.headerSent() {
		l.x.startStreaming(typeBytes)
	}
	if !l.x.send(b) {
		return 0, errClientDisconnected
	}
	return len(b), nil
}
