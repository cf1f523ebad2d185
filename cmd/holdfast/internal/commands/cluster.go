package commands

import (
	"context"
	"fmt"
	"strconv"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/wire"
)

// Cluster implements "holdfast cluster" and its subcommands.
type Cluster struct {
	Show     clusterShowCommand     `cmd:"" default:"withargs" help:"Show the cluster's nodes (the default subcommand)."`
	Remove   clusterRemoveCommand   `cmd:"" help:"Remove a node from the cluster."`
	StepDown clusterStepDownCommand `cmd:"" help:"Transfer leadership to another node."`
}

func (Cluster) Help() string {
	return `Without a subcommand, shows the nodes.

Examples:

    holdfast cluster
    holdfast cluster remove n3`
}

type clusterShowCommand struct {
	output.TableFlags
	connect.JSONFlags
}

func (clusterShowCommand) Help() string {
	return `Prints one line per node, ordered by ID: its ID, role, replication lag in log entries,
peer address and client URL. The role is "leader", "follower", "joining" or "away". A
node that is "away" is unreachable. A node with a failed disk is reported on stderr.

The server that responds reports its own view of the cluster, so the command
works even if there is no leader. Without a leader, the command also prints to
stderr which nodes are unreachable and since when.

Examples:

    holdfast cluster show
    holdfast cluster show --json --server http://10.0.0.7:3000`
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
		return c.print(cluster)
	})
}

func (c *clusterShowCommand) print(cluster holdfast.Cluster) error {
	t := c.NewTable(
		output.Column{Heading: "NODE", Kind: output.Name},
		output.Column{Heading: "ROLE"},
		output.Column{Heading: "LAG"},
		output.Column{Heading: "PEER", Drop: 1},
		output.Column{Heading: "API", Kind: output.Name},
	)
	for _, node := range cluster.Nodes {
		t.Row(node.ID, string(node.Role), formatLag(t, &node), node.Peer, node.API)
	}
	err := t.Flush()
	if cluster.Problem != "" {
		say("%s", output.Printable(cluster.Problem))
	}
	for _, problem := range nodeProblems(cluster.Nodes) {
		say("%s", problem)
	}
	return err
}

// nodeProblems returns a message for each node that is reachable but cannot store changes.
func nodeProblems(nodes []holdfast.Node) (problems []string) {
	for _, node := range nodes {
		if node.Problem != "" {
			problems = append(problems, fmt.Sprintf("node %s: %s", output.Printable(node.ID), output.Printable(node.Problem)))
		}
	}
	return problems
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
	Reason string `placeholder:"TEXT" help:"Reason to record in the audit log, at most 1024 bytes."`
	ID     string `arg:"" help:"ID of the node to remove."`
}

func (clusterRemoveCommand) Help() string {
	return `The node shuts down when it learns that it has been removed. To add it again, start it
with an empty data directory and --join.

Examples:

    holdfast cluster remove n3 --reason 'disk failed'`
}

func (c *clusterRemoveCommand) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		err := locks.RemoveNode(ctx, c.ID, c.Reason)
		return connect.ExplainUnknown(ctx, err, "the node may have been removed, so check with holdfast cluster show")
	})
}

type clusterStepDownCommand struct {
	connect.Flags
	Reason string `placeholder:"TEXT" help:"Reason to record in the audit log, at most 1024 bytes."`
}

func (clusterStepDownCommand) Help() string {
	return `Asks the current leader to hand over to another node, for example before maintenance on
its machine. No locks are lost.

Examples:

    holdfast cluster step-down --reason 'kernel upgrade'`
}

func (c *clusterStepDownCommand) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		err := locks.StepDown(ctx, c.Reason)
		return connect.ExplainUnknown(ctx, err, "the leader may have stepped down, so check with holdfast cluster show before retrying")
	})
}
