package commands

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/wire"
)

// Cluster implements "holdfast cluster" and its subcommands.
type Cluster struct {
	Show     clusterShowCommand     `cmd:"" default:"withargs" help:"Show the nodes. This is the default."`
	Remove   clusterRemoveCommand   `cmd:"" help:"Remove a node from the cluster; it stops."`
	StepDown clusterStepDownCommand `cmd:"" help:"Transfer leadership to another node."`
}

type clusterShowCommand struct{ connect.JSONFlags }

func (clusterShowCommand) Help() string {
	return `Prints a line for each node, ordered by id: id, role (leader, follower, joining,
away), the number of log entries it lags behind, its address for other nodes, and
its URL for clients. It is the view of the server that answers, and needs no
leader. Without one, stderr says which nodes are away, and since when.`
}

func (c *clusterShowCommand) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		cluster, err := locks.Cluster(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.PrintJSON(wire.AppendCluster(nil, cluster))
		}
		t := output.NewTable("NODE", "ROLE", "LAG", "PEER", "API")
		for _, node := range cluster.Nodes {
			t.Row(node.ID, string(node.Role), formatLag(t, &node), node.Peer, node.API)
		}
		err = t.Flush()
		if cluster.Problem != "" {
			fmt.Fprintln(os.Stderr, "holdfast:", cluster.Problem)
		}
		return err
	})
}

// formatLag formats the replication lag of node, which is unknown while the node is unreachable.
func formatLag(t *output.Table, node *holdfast.Node) string {
	if node.Role == holdfast.RoleAway {
		return t.None()
	}
	return strconv.FormatUint(node.Lag, 10)
}

type clusterRemoveCommand struct {
	connect.Flags
	Reason string `placeholder:"TEXT" help:"Reason, for the audit log."`
	ID     string `arg:"" help:"Node to remove."`
}

func (clusterRemoveCommand) Help() string {
	return `The node stops when it learns of its removal. To join again, start it with an
empty data directory and --join.`
}

func (c *clusterRemoveCommand) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error { return locks.RemoveNode(ctx, c.ID, c.Reason) })
}

type clusterStepDownCommand struct {
	connect.Flags
	Reason string `placeholder:"TEXT" help:"Reason, for the audit log."`
}

func (c *clusterStepDownCommand) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error { return locks.StepDown(ctx, c.Reason) })
}
