package raftstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/disk"
)

// identify returns the identity of this node. The found argument is the identity that is stored in
// the data directory, or nil. A node without an identity joins or bootstraps a cluster.
func (m *membership) identify(ctx context.Context, found *disk.Identity) (*disk.Identity, error) {
	node, dir := m.store.options.Node, m.store.options.Dir
	switch {
	case found != nil && found.Removed:
		return nil, errRemoved(found)
	case found != nil && node.Join != nil && found.ID != node.ID && !found.Bootstrapped && !found.Admitted && m.store.disk.Last == 0:
		// The directory was set up to join under a different node ID, but that join never
		// completed. It is therefore safe to start over with the new ID.
		return m.beginJoin(ctx)
	case found != nil && found.ID != node.ID:
		return nil, fmt.Errorf("the data directory %s belongs to node %s, not to %s", dir, found.ID, node.ID)
	case found != nil && !found.Bootstrapped && len(m.store.disk.Members) == 0 && node.Join == nil:
		return nil, fmt.Errorf("node %s has not joined its cluster yet; tell it which node to ask (--join http://HOST:PORT)", found.ID)
	case found != nil:
		if err := m.checkCluster(ctx, found); err != nil || !found.Bootstrapped {
			return found, err
		}
		return m.resumeBootstrap(ctx, found)
	case node.Join == nil:
		return m.bootstrap(ctx)
	case len(m.store.disk.Members) > 0 && !node.First:
		return nil, errOwnState(dir)
	}
	return m.beginJoin(ctx)
}

// errOwnState returns the error for a node that should join a cluster but already has single-node
// state, such as a restored backup.
func errOwnState(dir string) error {
	return fmt.Errorf("the data directory %s already contains state; a node that joins a cluster must start with an empty directory "+
		"(to create a cluster from this state, leave out --join, or name this node with --first-node)", dir)
}

// beginJoin writes an identity for the cluster that this node is about to join. If there is no
// cluster yet and this node is the designated first node, it bootstraps one.
func (m *membership) beginJoin(ctx context.Context) (*disk.Identity, error) {
	name, err := m.clusterToJoin(ctx)
	switch {
	case err != nil:
		return nil, err
	case name == "":
		return m.bootstrap(ctx)
	case len(m.store.disk.Members) > 0:
		return nil, errOwnState(m.store.options.Dir)
	}
	joining := &disk.Identity{Cluster: name, ID: m.store.options.Node.ID}
	return joining, joining.Write(m.store.options.Dir)
}

// checkCluster compares the cluster of the data directory with the cluster that --join leads to. If
// no server in --join responds, the check passes.
//
// A mismatch is an error only if this node's cluster has no other members. Otherwise it is just
// logged, because the fault may lie with the server in --join. That server may be a former member
// that lost its disk, and then bootstrapped a new cluster while the other members were down.
func (m *membership) checkCluster(ctx context.Context, found *disk.Identity) error {
	if m.store.options.Node.Join == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	other, err := m.store.options.Node.Join.Cluster(ctx)
	if err == nil && other.Name != found.Cluster && len(m.store.disk.Members) > 1 {
		m.store.options.Logger.Warn("the servers in --join belong to another cluster; this node remains a member of its own cluster",
			"node", found.ID, "cluster", found.Cluster, "other", other.Name)
		return nil
	}
	if err == nil && other.Name != found.Cluster {
		return fmt.Errorf("the data directory %s belongs to a node of cluster %s, and cannot join cluster %s; a joining node must start with an empty directory", m.store.options.Dir, found.Cluster, other.Name)
	}
	return nil
}

// clusterToJoin returns the name of the cluster to join, or "" if this node should bootstrap one.
// It retries until a server responds.
func (m *membership) clusterToJoin(ctx context.Context) (string, error) {
	for logged := false; ; logged = true {
		c, err := m.store.options.Node.Join.Cluster(ctx)
		if waits := m.store.options.Node.OnWaiting; waits != nil {
			waits(err != nil)
		}
		if err == nil {
			return c.Name, nil
		}
		if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			return "", fmt.Errorf("no cluster to join: %w", err)
		}
		if m.store.options.Node.First && m.othersAreWaiting(ctx) {
			return "", nil
		}
		if !logged {
			m.store.options.Logger.Info("waiting for a node of the cluster to join; if there is no cluster yet, the node named by --first-node "+
				"creates it once all other servers in --join are waiting too", "servers",
				strings.TrimPrefix(m.store.options.Node.Join.String(), "client of "), "error", err)
		}
		// Avoid a busy loop: a server that is itself waiting for a cluster rejects the call
		// immediately.
		timing.Sleep(ctx, joinInterval)
	}
}

// othersAreWaiting reports whether this node may bootstrap the cluster. Every other server in
// --join must have confirmed that it belongs to no cluster and will not bootstrap one itself. If a
// server is unreachable, the result is false, because that server might belong to a cluster.
func (m *membership) othersAreWaiting(ctx context.Context) bool {
	for _, other := range m.store.options.Node.JoinEach {
		_, err := other.Cluster(ctx)
		if apiErr, ok := errors.AsType[*holdfast.Error](err); !ok || !apiErr.NoCluster {
			return false
		}
	}
	mayBegin := m.store.options.Node.MayBootstrap
	return len(m.store.options.Node.JoinEach) > 0 && (mayBegin == nil || mayBegin(ctx))
}
