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
)

// Each node pings the other voters every second. So each node can report which voters are absent, and since when, even without a
// leader.

const (
	pingInterval = time.Second

	// reconnectPause is the time from the end of a connection to the next attempt. When a process ends, its system may close the
	// connections before the port.
	reconnectPause = 10 * time.Millisecond

	// minAbsence is the time without an answer after which a voter counts as absent.
	unreachableAfter = 3 * time.Second

	// absenceNotice is how long nodes may be absent before this node warns that the cluster cannot lose another one. They may
	// have been switched off for good, without being removed.
	quorumWarningDelay = time.Minute

	// absenceInterval is the time between two of these warnings.
	quorumWarningInterval = time.Hour
)

// presence knows which of the other voters answer.
type peerHealth struct {
	mu     sync.Mutex
	nodes  byMember[*voterHealth]
	others []*voterHealth // the values of nodes
	voters int            // the number of voters, including this node if it is one
}

// voter is another voter, as this node sees it. Each voter has a goroutine that pings it.
type voterHealth struct {
	id               string
	lastResponse     time.Time // the time of the last answer; before that, of the first question
	err              error     // of the last question
	unreachable      bool
	unreachableSince time.Time // when it became absent
}

// list returns the absent voters, in the order of their IDs, and the number of all voters.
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

func formatNodes(away []UnreachableNode) string {
	return strings.Join(lists.Map(away, UnreachableNode.String), ", ")
}

// errNoMajority returns the refusal while there is no leader. If too many nodes are absent, it names them.
func (m *membership) errNoMajority() *holdfast.Error {
	away, voters := m.health.unreachable()
	needed := voters/2 + 1
	if len(away) == 0 || voters-len(away) >= needed {
		return errNoLeader()
	}
	return holdfast.Unavailable(nil, "there is no leader: %d of %d nodes are needed, and these are away: %s", needed, voters, formatNodes(away))
}

// watchPresence logs when voters leave and return, until the store is closed.
func (m *membership) watchPeerHealth() {
	var warned, looked time.Time
	for {
		m.pingVoters()
		// If this process was paused, the others had no time to answer.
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

// isLastMajority reports whether the cluster cannot lose another node, because others have been absent for long.
func isQuorumAtRisk(away []UnreachableNode, voters int) bool {
	long := slices.ContainsFunc(away, func(a UnreachableNode) bool { return time.Since(a.Since) >= quorumWarningDelay })
	return long && voters-len(away) == voters/2+1
}

func (m *membership) warnQuorumAtRisk(away []UnreachableNode, voters int) {
	commands := lists.Map(away, func(a UnreachableNode) string { return "holdfast cluster remove " + a.Node })
	m.store.options.Logger.Warn("if one more node stops, no lock is granted: start the nodes that are away, or remove those that are gone for good",
		"away", formatNodes(away), "nodes", voters, "needed", voters/2+1, "remove", strings.Join(commands, "; "))
}

// pingVoters starts to ping new voters, and stops pinging voters that were removed or have moved.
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

// ping pings a voter until ctx ends. It keeps its connection, since a node that only refuses new connections is not absent; see
// refused.go. When the connection ends, it soon opens another one, to find out whether the process of the voter has ended, too.
func (m *membership) ping(ctx context.Context, v *voterHealth, node raft.ServerAddress) {
	var conn *peers.RPCConn
	defer func() { conn.Close() }()
	for {
		next, r, err := m.store.peers.CallOver(ctx, conn, node, peers.Request{Op: peers.OpState})
		m.health.mu.Lock()
		if v.err = err; err == nil {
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

// noteAbsence records and logs which voters have become absent or returned.
func (m *membership) updateReachability() {
	p := &m.health
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.others {
		silent := time.Since(v.lastResponse)
		switch {
		case !v.unreachable && silent >= unreachableAfter:
			v.unreachable, v.unreachableSince = true, v.lastResponse
			reason := "no answer"
			if v.err != nil {
				reason = peers.Explain(v.id, v.err)
			}
			m.store.options.Logger.Warn("a node does not answer", "node", v.id, "since", v.unreachableSince.UTC().Format(time.RFC3339), "reason", reason)
		case v.unreachable && silent < unreachableAfter:
			v.unreachable = false
			m.store.options.Logger.Info("the node is back", "node", v.id, "away", time.Since(v.unreachableSince).Round(time.Second).String())
		}
	}
}
