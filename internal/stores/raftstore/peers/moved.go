package peers

import (
	"context"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/internal/platform/timing"
)

// A node normally finds its peers at the addresses in its log. When a node's own address changes,
// it reports the new address to the leader.
//
// That fails if so many addresses change at once that no quorum can connect, because there is then
// no leader to report to. In that case, each node asks the servers in --join for their current peer
// addresses.

const findInterval = time.Second

// FindMoved polls servers for their current peer addresses whenever hasLeader returns false. It
// runs until ctx is done.
func (p *Port) FindMoved(ctx context.Context, servers []*client.Client, hasLeader func() bool) {
	for timing.Sleep(ctx, findInterval) {
		if hasLeader() {
			continue
		}
		var asked sync.WaitGroup
		for _, server := range servers {
			asked.Go(func() { p.findNode(ctx, server) })
		}
		asked.Wait()
	}
}

// findNode asks server for its node ID and peer address, and records them in p.moved.
func (p *Port) findNode(ctx context.Context, server *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, findInterval)
	defer cancel()
	cluster, err := server.Cluster(ctx)
	if err != nil || cluster.Name != p.cluster {
		return
	}
	for _, node := range cluster.Nodes {
		if node.ID == cluster.ID {
			p.moved.Store(node.ID, node.Peer)
		}
	}
}
