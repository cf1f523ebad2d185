package raftstore

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/wire/messages"
)

// Every node pings the other voters once per second. Any node can therefore report which voters are
// unreachable and since when, even while there is no leader.

const (
	pingInterval = time.Second

	// reconnectPause is the delay before reconnecting to a peer that has closed its connection.
	// When a process exits, the operating system may close its connections slightly before its
	// listener, so an immediate reconnect could succeed even though the process is gone.
	reconnectPause = 10 * time.Millisecond

	// unreachableAfter is how long a voter may fail to respond before it counts as unreachable.
	unreachableAfter = 3 * time.Second

	// quorumWarningDelay is how long voters may be unreachable before the leader warns that one
	// more failure would lose the quorum. The warning helps an operator who has decommissioned a
	// node but forgotten to remove it from the cluster.
	quorumWarningDelay = time.Minute

	// quorumWarningInterval is how often the leader repeats its warning that one more failure would
	// lose the quorum.
	quorumWarningInterval = time.Hour
)

// peerHealth tracks which of the other voters are reachable.
type peerHealth struct {
	mu     sync.Mutex
	nodes  byMember[*voterHealth]
	others []*voterHealth // the values of the nodes map, as a slice
	voters int            // number of voters, including this node if it is one
}

// voterHealth is the ping state of another voter. It is guarded by peerHealth.mu.
type voterHealth struct {
	id string
	// lastResponse is when the voter last responded. Until its first response, the field holds the
	// time of the first ping.
	lastResponse time.Time
	err          error // result of the last ping
	unreachable  bool
	// unreachableSince is set when the voter is marked as unreachable. It keeps the value that
	// lastResponse had at that moment.
	unreachableSince time.Time
}

// unreachable returns the unreachable voters, sorted by ID, and the total number of voters.
func (p *peerHealth) unreachable() (away []UnreachableNode, voters int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.others {
		if v.unreachable {
			away = append(away, UnreachableNode{v.id, v.unreachableSince})
		}
	}
	slices.SortFunc(away, func(a, b UnreachableNode) int { return strings.Compare(a.Node, b.Node) })
	return away, p.voters
}

// silence returns the time since the voter with the given ID last responded to a ping. It returns
// zero if this node does not ping such a voter.
func (p *peerHealth) silence(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.others {
		if v.id == string(id) {
			return time.Since(v.lastResponse)
		}
	}
	return 0
}

// reachesQuorum reports whether the voters that have responded within pathSuspectAfter form a
// quorum. It also returns true for a node that knows no voters yet.
func (p *peerHealth) reachesQuorum() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	silent := 0
	for _, v := range p.others {
		if time.Since(v.lastResponse) > pathSuspectAfter {
			silent++
		}
	}
	return silent == 0 || p.voters-silent > p.voters/2
}

func formatNodes(away []UnreachableNode) string {
	return strings.Join(lists.Map(away, UnreachableNode.String), ", ")
}

// errNoMajority returns the error for a request that finds no leader. If the quorum is lost, the
// message names the unreachable nodes.
func (m *membership) errNoMajority() *holdfast.Error {
	away, voters := m.health.unreachable()
	needed := voters/2 + 1
	if len(away) == 0 || voters-len(away) >= needed {
		return messages.NoLeader()
	}
	return messages.NoQuorum(needed, voters, formatNodes(away))
}

// watchPeerHealth logs when voters become unreachable or recover, until the store is closed.
func (m *membership) watchPeerHealth() {
	var warned, looked time.Time
	for {
		m.pingVoters()
		// If this iteration is late, the process was probably paused and no ping could complete.
		// Skip the update in that case, or healthy voters would be marked as unreachable.
		if time.Since(looked) < 2*pingInterval {
			m.updateReachability()
		}
		looked = time.Now()
		switch away, voters := m.health.unreachable(); {
		case !m.store.leading.Load() || !isQuorumAtRisk(away, voters):
			warned = time.Time{}
		case time.Since(warned) >= quorumWarningInterval:
			warned = time.Now()
			m.warnQuorumAtRisk(away, voters)
		}
		if !timing.Sleep(m.store.ctx, pingInterval) {
			return
		}
	}
}

// isQuorumAtRisk reports whether both of these conditions hold:
//   - One more failure would lose the quorum.
//   - Some voter has been unreachable for at least quorumWarningDelay.
func isQuorumAtRisk(away []UnreachableNode, voters int) bool {
	long := slices.ContainsFunc(away, func(a UnreachableNode) bool { return time.Since(a.Since) >= quorumWarningDelay })
	return long && voters-len(away) == voters/2+1
}

func (m *membership) warnQuorumAtRisk(away []UnreachableNode, voters int) {
	commands := lists.Map(away, func(a UnreachableNode) string { return "holdfast cluster remove " + a.Node })
	m.store.options.Logger.Warn("if one more node stops, no locks can be granted: start the unreachable nodes, or remove those that are permanently lost",
		"away", formatNodes(away), "nodes", voters, "needed", voters/2+1, "remove", strings.Join(commands, "; "))
}

// pingVoters starts a ping goroutine for each new voter, and stops those of voters that were
// removed or changed their address.
func (m *membership) pingVoters() {
	p := &m.health
	p.mu.Lock()
	defer p.mu.Unlock()
	members := m.servers()
	p.voters = len(otherVoters(members, ""))
	p.others = p.nodes.update(m.store.ctx, otherVoters(members, m.identity.ID), func(ctx context.Context, member raft.Server) *voterHealth {
		v := &voterHealth{id: string(member.ID), lastResponse: time.Now()}
		m.store.running.Go(func() { m.ping(ctx, v, member.Address) })
		return v
	})
}

// ping pings a voter until ctx is done. It keeps one connection open for all pings, so that a node
// still counts as reachable if only new connections to it fail; see dial_failures.go. When the
// connection closes, ping reconnects promptly to find out whether the voter's process has exited.
func (m *membership) ping(ctx context.Context, v *voterHealth, node raft.ServerAddress) {
	var conn *peers.RPCConn
	defer func() { conn.Close() }()
	for {
		next, r, err := m.store.peers.CallOver(ctx, conn, node, peers.Request{Op: peers.OpState})
		m.health.mu.Lock()
		v.err = err
		if err == nil {
			v.lastResponse = time.Now()
			m.store.failIfPeerTooOld(v.id, r)
		}
		m.health.mu.Unlock()
		if err != nil && conn != nil {
			m.store.campaignIfLeaderExited(ctx, v.id)
		}
		conn = next
		pause := pingInterval
		if conn != nil {
			if !conn.AwaitClose(time.Now().Add(pingInterval)) {
				continue
			}
			pause = reconnectPause
		}
		if !timing.Sleep(ctx, pause) {
			return
		}
	}
}

// updateReachability records and logs which voters have become unreachable or have recovered.
func (m *membership) updateReachability() {
	p := &m.health
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.others {
		silent := time.Since(v.lastResponse)
		switch {
		case !v.unreachable && silent >= unreachableAfter:
			v.unreachable, v.unreachableSince = true, v.lastResponse
			reason := "no response"
			if v.err != nil {
				reason = peers.Explain(v.id, v.err)
			}
			m.store.options.Logger.Warn("a node is unreachable", "node", v.id, "since", v.unreachableSince.UTC().Format(time.RFC3339), "reason", reason)
		case v.unreachable && silent < unreachableAfter:
			v.unreachable = false
			m.store.options.Logger.Info("the node is reachable again", "node", v.id, "away", time.Since(v.unreachableSince).Round(time.Second).String())
		}
	}
}
