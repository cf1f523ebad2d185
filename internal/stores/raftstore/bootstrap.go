package raftstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
)

// A node that starts with an empty disk and without Join bootstraps a new cluster. But it may also be the first node of an
// existing cluster, restarted after its disk was lost. Its own cluster would then grant locks that the existing cluster has
// granted to other owners. The members of the existing cluster keep calling the node, so it listens for them before it leads.
//
// The existing cluster may be down or disconnected at that time, and call only later. The new cluster then ends itself, if it
// still has no other member.

const (
	// bootstrapTimeouts is the number of election timeouts for which a node listens. A cluster that has just lost its leader
	// calls it within three timeouts, and any other cluster within half a timeout.
	bootstrapTimeouts = 5

	// minBootstrapWait is the minimum time for which a node listens: the others retry connections after a second.
	minBootstrapWait = 2 * time.Second
)

// bootstrapWait returns how long this node listens for an existing cluster before it bootstraps a new one.
func (n *Node) bootstrapWait() time.Duration {
	return cmp.Or(n.bootstrapWaitOverride, max(bootstrapTimeouts*n.electionTimeout(), minBootstrapWait))
}

// bootstrap makes this node the first one of a new cluster, unless an existing cluster calls it.
func (m *membership) bootstrap(ctx context.Context) (*disk.Identity, error) {
	empty := m.store.disk.Last == 0
	if err := m.checkNoCluster(ctx, empty); err != nil {
		return nil, err
	}
	name, err := m.store.disk.NameCluster()
	if err != nil {
		return nil, disk.Damaged(m.store.options.Dir, err)
	}
	founder := &disk.Identity{Cluster: name, ID: m.store.options.Node.ID, Founder: true, Empty: empty}
	m.store.options.Logger.Info("beginning a cluster, since there is none to join", "node", founder.ID, "cluster", founder.Cluster)
	return founder, founder.Write(m.store.options.Dir)
}

// resumeBootstrap restarts the first node of a cluster. If its log is empty, or an existing cluster has called it since, it
// listens for that cluster as before the first start.
func (m *membership) resumeBootstrap(ctx context.Context, found *disk.Identity) (*disk.Identity, error) {
	if m.store.disk.Last > 0 && found.Rival == "" {
		return found, nil
	}
	if err := m.checkNoCluster(ctx, m.store.disk.Last == 0); err != nil {
		return nil, err
	}
	if found.Rival == "" {
		return found, nil
	}
	found.Rival = ""
	return found, found.Write(m.store.options.Dir)
}

// checkNoCluster returns an error if an existing cluster calls this node. An empty directory then belongs to that cluster for
// good: even after the cluster has removed the node, and no longer calls it, the node must not bootstrap.
func (m *membership) checkNoCluster(ctx context.Context, empty bool) error {
	node, dir := m.store.options.Node, m.store.options.Dir
	m.store.options.Logger.Info("listening for an existing cluster before beginning a new one", "node", node.ID, "for", node.bootstrapWait().String())
	call, err := m.store.peers.AwaitHandshake(ctx, node.bootstrapWait())
	switch {
	case err != nil || call == nil:
		return err
	case call.To != node.ID:
		return fmt.Errorf("node %s of cluster %s calls this node: it knows the address %s as that of node %s; "+
			"remove that one first (holdfast cluster remove %[4]s), or choose another address; to join that cluster, use --join",
			call.From, call.Cluster, node.PeerAddr, call.To)
	case !empty:
		return errTwoClusters(call, dir)
	}
	lost := &disk.Identity{Cluster: call.Cluster, ID: node.ID}
	if err := lost.Write(dir); err != nil {
		return err
	}
	return fmt.Errorf("node %s of cluster %s calls this node: %s; then start this one with --join. "+
		"If that cluster is given up, stop its nodes and delete %s", call.From, call.Cluster, emptyVoterMessage(node.ID, node.PeerAddr), dir)
}

// emptyVoter returns the refusal for a node that has the ID of a voter, but an empty disk. It might vote twice in a term, and has
// lost the entries that it has confirmed.
func emptyVoterMessage(id, address string) string {
	return fmt.Sprintf("there is a node %s in the cluster, at %s, and the data directory of this one is empty; "+
		"choose another ID, or, if that node has lost its data, remove it first: holdfast cluster remove %[1]s", id, address)
}

// errTwoClusters returns the error for a node that has its own state, and is called by a cluster with another state.
func errTwoClusters(call *peers.Handshake, dir string) error {
	return fmt.Errorf("two clusters have a node %s: node %s of cluster %s calls this one, which has begun a cluster of its own in %s. "+
		"Give up one of them: stop the nodes of that cluster; or remove this node there (holdfast cluster remove %[1]s), "+
		"and start it with --join and an empty data directory", call.To, call.From, call.Cluster, dir)
}

// handleOtherCluster ends this process when a node of another cluster calls it, if this node has bootstrapped its cluster with an
// empty disk and is still its only member. The other cluster is older, and could not call in time. Once this cluster has other
// members, both continue, and refuse each other's connections.
func (m *membership) handleOtherCluster(call *peers.Handshake) {
	if !m.yieldsTo(call, m.identity) {
		return
	}
	m.rivalOnce.Do(func() {
		rival := *m.identity
		rival.Rival = call.Cluster
		if err := m.writeIdentity(&rival); err != nil {
			m.store.options.Logger.Warn("the call of another cluster could not be noted", "error", err)
		}
		m.store.fail(errTwoClusters(call, m.store.options.Dir))
	})
}

// yieldsTo reports whether a node with this identity must end when another cluster calls it.
func (m *membership) yieldsTo(call *peers.Handshake, i *disk.Identity) bool {
	return call.To == i.ID && i.Founder && i.Empty && len(m.servers()) == 1
}
