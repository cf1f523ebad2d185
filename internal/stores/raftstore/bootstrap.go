package raftstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
)

// A node that starts with an empty disk and no Join setting bootstraps a new cluster. However, the
// node may have bootstrapped a cluster before and then lost its disk. If it created a second
// cluster, both clusters could grant the same lock to different owners.
//
// To prevent that, the node listens on its peer port for a while before it bootstraps. The members
// of an existing cluster keep trying to connect to the node, so it notices them during the wait.
//
// The existing cluster may be down or partitioned during the wait, and connect only later. The new
// cluster then shuts down if it still has only one member; see handleOtherCluster.

const (
	// bootstrapTimeouts is how long a new node listens for an existing cluster before it creates
	// its own, measured in election timeouts. An existing cluster contacts its members within half
	// a timeout if it has a leader, and within three timeouts if it has just lost its leader.
	bootstrapTimeouts = 5

	// minBootstrapWait is the minimum time that a new node listens for an existing cluster. It must
	// be longer than a second, because the nodes of a cluster try to reconnect once per second.
	minBootstrapWait = 2 * time.Second
)

// bootstrapWait returns how long this node listens for an existing cluster before it bootstraps a new one.
func (n *Node) bootstrapWait() time.Duration {
	return cmp.Or(n.bootstrapWaitOverride, max(bootstrapTimeouts*n.electionTimeout(), minBootstrapWait))
}

// bootstrap creates a new cluster with this node as its first member. It fails if an existing
// cluster connects during the listening period.
func (m *membership) bootstrap(ctx context.Context) (*disk.Identity, error) {
	empty := m.store.disk.Last == 0
	if err := m.checkNoCluster(ctx, empty); err != nil {
		return nil, err
	}
	name, err := m.store.disk.NameCluster()
	if err != nil {
		return nil, disk.Damaged(m.store.options.Dir, err)
	}
	identity := &disk.Identity{Cluster: name, ID: m.store.options.Node.ID, Bootstrapped: true, Empty: empty}
	m.store.options.Logger.Info("creating a cluster, since there is none to join", "node", identity.ID, "cluster", identity.Cluster)
	return identity, identity.Write(m.store.options.Dir)
}

// resumeBootstrap is called when the node that created its cluster restarts. In two cases, the node
// must listen for an existing cluster again, as it did on its first start:
//   - Its log is empty.
//   - Another cluster has contacted this node as one of its own members (Identity.ClaimedBy).
//
// In all other cases, the node continues immediately.
func (m *membership) resumeBootstrap(ctx context.Context, found *disk.Identity) (*disk.Identity, error) {
	if m.store.disk.Last > 0 && found.ClaimedBy == "" {
		return found, nil
	}
	if err := m.checkNoCluster(ctx, m.store.disk.Last == 0); err != nil {
		return nil, err
	}
	if found.ClaimedBy == "" {
		return found, nil
	}
	found.ClaimedBy = ""
	return found, found.Write(m.store.options.Dir)
}

// checkNoCluster listens for an existing cluster and returns an error if one connects.
//
// If that cluster addresses this node by its ID and the data directory is empty, the node is a
// member that has lost its disk. The operator will remove the node from the cluster, and the
// cluster then stops connecting to it. A later start would hear nothing and create a second
// cluster. To prevent that, checkNoCluster writes an identity file that assigns the directory to
// the existing cluster.
func (m *membership) checkNoCluster(ctx context.Context, empty bool) error {
	node, dir := m.store.options.Node, m.store.options.Dir
	m.store.options.Logger.Info("listening for an existing cluster before creating a new one", "node", node.ID, "for", node.bootstrapWait().String())
	handshake, err := m.store.peers.AwaitHandshake(ctx, node.bootstrapWait())
	switch {
	case err != nil || handshake == nil:
		return err
	case handshake.To != node.ID:
		return fmt.Errorf("cannot create a cluster: the peer address %s belongs to node %s of the existing cluster %s, as its node %s reports; "+
			"choose another address, or first run: holdfast cluster remove %[2]s. To join that cluster, use --join",
			node.PeerAddr, handshake.To, handshake.Cluster, handshake.From)
	case !empty:
		return errTwoClusters(handshake, dir)
	}
	lost := &disk.Identity{Cluster: handshake.Cluster, ID: node.ID}
	if err := lost.Write(dir); err != nil {
		return err
	}
	return fmt.Errorf("cannot create a cluster: node %s of the existing cluster %s is contacting this node, and %s; then start this node with --join. "+
		"If that cluster is no longer needed, stop its nodes and delete %s", handshake.From, handshake.Cluster, emptyVoterMessage(node.ID, node.PeerAddr), dir)
}

// emptyVoterMessage explains why a node with a voter's ID and an empty disk is rejected. Such a
// node has lost the entries that it acknowledged and could vote twice in one term.
func emptyVoterMessage(id, address string) string {
	return fmt.Sprintf("the cluster already has a member %s at %s, but this node's data directory is empty; "+
		"choose another ID or, if the member has lost its data, remove it first: holdfast cluster remove %[1]s", id, address)
}

// errTwoClusters returns the error for a node that belongs to two clusters: it has its own state,
// but a different cluster also counts it as a member.
func errTwoClusters(handshake *peers.Handshake, dir string) error {
	return fmt.Errorf("two clusters have a node %s: node %s of cluster %s is contacting this node, which has created its own cluster in %s. "+
		"Either stop the nodes of the other cluster, or remove this node from it (holdfast cluster remove %[1]s) "+
		"and restart this node with --join and an empty data directory", handshake.To, handshake.From, handshake.Cluster, dir)
}

// handleOtherCluster is called when a node of a different cluster connects. It checks whether this
// node's own cluster was created by mistake. If not, both clusters keep running and reject each
// other's connections.
//
// The mistake happens as follows. This node belonged to the other cluster and lost its disk. The
// other cluster did not connect in time after the restart, so this node bootstrapped a new cluster.
// yieldsTo recognizes the situation by three conditions:
//
//   - The handshake is addressed to this node's ID, so the other cluster counts it as a member.
//   - This node bootstrapped its own cluster from an empty disk.
//   - This node is still the only member of its own cluster.
//
// The node must then shut down, so handleOtherCluster reports a fatal error through Store.Failed.
// It also records the other cluster in the identity file, so that the next start listens for that
// cluster again.
func (m *membership) handleOtherCluster(handshake *peers.Handshake) {
	if !m.yieldsTo(handshake, m.identity) {
		return
	}
	m.otherClusterOnce.Do(func() {
		claimed := *m.identity
		claimed.ClaimedBy = handshake.Cluster
		if err := m.writeIdentity(&claimed); err != nil {
			m.store.options.Logger.Warn("cannot record that another cluster contacted this node", "error", err)
		}
		m.store.fail(errTwoClusters(handshake, m.store.options.Dir))
	})
}

// yieldsTo reports whether this node must shut down after receiving handshake from another cluster.
// See handleOtherCluster for the conditions.
func (m *membership) yieldsTo(handshake *peers.Handshake, identity *disk.Identity) bool {
	return handshake.To == identity.ID && identity.Bootstrapped && identity.Empty && len(m.servers()) == 1
}
