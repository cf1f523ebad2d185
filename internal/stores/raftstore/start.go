package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/stores/raftstore/raftfix"
)

const singleNodeID raft.ServerID = "alone"

const (
	// A single node checks its leadership at this interval, and elects itself again after a failed write.
	singleNodeTimeout       = 200 * time.Millisecond
	singleNodeCommitTimeout = 5 * time.Millisecond

	defaultElectionTimeout = 500 * time.Millisecond
)

// start starts raft over the content of the data directory.
func (s *Store) start(ctx context.Context) error {
	found, err := disk.ReadIdentity(s.options.Dir)
	if err != nil {
		return err
	}
	if s.options.Node == nil {
		if found != nil {
			return fmt.Errorf("the data directory %s belongs to node %s of a cluster; start it with that ID and its address for the other nodes "+
				"(--node-id %[2]s --peer-addr HOST:PORT)", s.options.Dir, found.ID)
		}
		if s.serviceName, err = s.disk.NameService(s.options.serviceName); err != nil { // the disk may be full; locks need no name
			s.options.Logger.Warn("the service gets its name at the next start, since it could not be written", "error", err)
		}
		return s.startSingleNode()
	}
	return s.startNode(ctx, found)
}

// startSingleNode starts a cluster of one without a port for others.
func (s *Store) startSingleNode() error {
	address, transport := raft.NewInmemTransport("")
	config := s.config(singleNodeID)
	config.HeartbeatTimeout = singleNodeTimeout
	config.ElectionTimeout = singleNodeTimeout
	config.LeaderLeaseTimeout = singleNodeTimeout
	config.CommitTimeout = singleNodeCommitTimeout
	s.running.Go(func() { electNow(address, transport) })
	return s.run(config, transport, raft.Server{ID: singleNodeID, Address: address})
}

// electNow makes a node elect itself as soon as it has started. Otherwise it would first wait for a leader.
func electNow(address raft.ServerAddress, transport *raft.InmemTransport) {
	_, caller := raft.NewInmemTransportWithTimeout("", singleNodeTimeout/10) // waits for ten times as long
	caller.Connect(address, transport)
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	_ = caller.TimeoutNow(singleNodeID, address, request, new(raft.TimeoutNowResponse)) // if this fails, the election is only later
}

// startNode starts a node of a cluster. found is the identity in the data directory, or nil.
func (s *Store) startNode(ctx context.Context, found *disk.Identity) error {
	node := s.options.Node
	if err := node.Valid(); err != nil {
		return err
	}
	// Listen first: after that, the directory belongs to the node for good, and a start that fails here must not change it.
	s.peers = peers.New(peers.Options{
		Address: node.PeerAddr, Listen: cmp.Or(node.PeerListen, node.PeerAddr), Logger: s.options.Logger,
		Network: cmp.Or[peers.Network](node.network, peers.TCP{TLS: node.TLS}),
	})
	if err := s.peers.Listen(); err != nil {
		return err
	}
	identity, err := s.members.identify(ctx, found)
	if err != nil {
		return errors.Join(err, s.peers.Close())
	}
	s.members.identity = identity
	if s.serviceName, err = s.disk.Service(identity); err != nil {
		return errors.Join(err, s.peers.Close())
	}
	s.peers.Identify(identity.Cluster, identity.ID)
	config := s.config(raft.ServerID(node.ID))
	timeout := node.electionTimeout()
	config.LeaderLeaseTimeout = timeout
	s.members.admitted.Store(identity.Founder || identity.Admitted || len(s.disk.Members) > 0)
	mayCampaign := s.members.admitted.Load() && s.disk.Last >= identity.Since // as in mayStand
	if !mayCampaign {
		timeout = disabledElectionTimeout
	}
	config.HeartbeatTimeout = timeout
	config.ElectionTimeout = timeout
	config.ShutdownOnRemove = false // see watchMembership
	network := node.transport
	if network == nil {
		network = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: s.peers.Streams(), MaxPool: 4, Timeout: raftfix.MessageTimeout, Logger: config.Logger,
		})
	}
	transport := raftfix.NewTransport(network, raftfix.Options{
		Log: s.disk.Log, Terms: s.disk.Terms, Snapshots: s.disk.Snapshots,
		Admission: s.members.admission, Conflict: s.failOnLogConflict, CommitStalled: s.commitStalled.Load, DataDirLost: s.dataDirLost.Load,
	})
	s.transport = transport
	self := raft.Server{ID: config.LocalID, Address: s.peers.Self()}
	members := s.disk.Members
	if mayCampaign && len(members) == 1 && (members[0].ID == singleNodeID && identity.Founder || members[0].ID == self.ID && members[0].Address != self.Address) {
		err = s.renameMember(config, transport, self)
	}
	if err == nil && identity.Founder {
		err = s.run(config, transport, self)
	} else if err == nil {
		err = s.run(config, transport)
	}
	if err != nil {
		return errors.Join(err, transport.Close(), s.peers.Close())
	}
	transport.Started(s.raft)
	return nil
}

func (n *Node) electionTimeout() time.Duration {
	return cmp.Or(n.ElectionTimeout, defaultElectionTimeout)
}

func (n *Node) Valid() error {
	if !disk.ValidNodeID(n.ID) {
		return fmt.Errorf("the ID of a node must be 1 to 64 letters, digits and %q, and begin with a letter or a digit: not %q", "._-", n.ID)
	}
	host, port, err := net.SplitHostPort(n.PeerAddr)
	if err != nil || host == "" || port == "" || strings.ContainsAny(n.PeerAddr, "@ ") {
		return fmt.Errorf("the address for the other nodes must be a host and a port, such as 10.0.0.7:7000: not %q", n.PeerAddr)
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() || port == "0" {
		return fmt.Errorf("the address for the other nodes must be one at which they reach this node, which %q is for none of them; "+
			"to listen on all addresses, use --peer-listen", n.PeerAddr)
	}
	if _, port, err := net.SplitHostPort(cmp.Or(n.PeerListen, n.PeerAddr)); err != nil || port == "" {
		return fmt.Errorf("the address to listen on for the other nodes must be a host and a port, such as 0.0.0.0:7000: not %q", n.PeerListen)
	}
	return nil
}

// config returns the settings of raft that all stores share.
func (s *Store) config(id raft.ServerID) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = id
	config.SnapshotThreshold = s.options.SnapshotEvery
	config.TrailingLogs = s.options.trailingEntries()
	config.Logger = raftfix.Logger(s.options.Logger)
	config.NoLegacyTelemetry = true
	return config
}

// firstTerm is the term in which raft bootstraps a cluster. Elections have later terms.
const firstTerm = 1

// raftDeps are the dependencies of raft: the state machine, the stores and the network.
type raftDeps struct {
	fsm       raft.FSM
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	transport raft.Transport
}

// run starts raft. If the directory is empty, it bootstraps a cluster with these founders. Without founders, the node waits until
// a leader sends it the log.
func (s *Store) run(config *raft.Config, transport raft.Transport, founders ...raft.Server) error {
	cache, err := raftfix.NewLog(s.ctx, s.options.Logger, s.disk.Log)
	if err != nil {
		return err
	}
	known, err := raft.HasExistingState(cache, s.disk.Terms, s.disk.Snapshots)
	if err != nil {
		return fmt.Errorf("the data directory cannot be read: %w", err)
	}
	if known && len(founders) > 0 && s.disk.Last == 0 {
		if s.disk.Terms.Current() > firstTerm {
			return disk.Damaged(s.options.Dir, errors.New("its log is gone"))
		}
		// The first start ended just after it had written the term. Raft would wait for a leader.
		if err := s.disk.Terms.SetUint64(raftfix.KeyCurrentTerm, 0); err != nil {
			return fmt.Errorf("the data directory cannot be written: %w", err)
		}
		known = false
	}
	if !known && len(founders) > 0 {
		err := raft.BootstrapCluster(config, cache, s.disk.Terms, s.disk.Snapshots, transport, raft.Configuration{Servers: founders})
		if err != nil {
			return disk.BootstrapError(err)
		}
	}
	s.readHistory()
	if _, err := s.restoreSnapshot(); err != nil {
		return disk.Damaged(s.options.Dir, err)
	}
	config.NoSnapshotRestoreOnStart = true
	votes := raftfix.NewStable(s.ctx, s.options.Logger, s.disk.Terms)
	deps := raftDeps{stateMachine{s}, cache, votes, s.disk.Snapshots, transport}
	if s.options.wrapRaft != nil {
		s.options.wrapRaft(&deps)
	}
	s.raft, err = raft.NewRaft(config, deps.fsm, deps.logs, deps.stable, deps.snapshots, deps.transport)
	if err != nil {
		return fmt.Errorf("the store cannot be started from %s: %w", s.options.Dir, err)
	}
	s.watchLeader(config.LocalID)
	return nil
}

// restoreSnapshot replaces the table with that of the newest snapshot, if there is one, and returns the index of the last entry
// in it. Raft would read the snapshot again, although it was read when the directory was checked.
func (s *Store) restoreSnapshot() (last uint64, err error) {
	newest, err := s.disk.NewestSnapshot()
	if err != nil || newest == nil {
		s.engine.BeginReplay()
		return 0, err
	}
	t, err := s.disk.ReadSnapshot(newest)
	if err != nil {
		return 0, err
	}
	s.replaceTable(t)
	return newest.Index, nil
}

func (s *Store) replaceTable(t *table.Table) {
	s.versions.latest.Store(t.Time())
	s.engine.ReplaceTable(t)
}

// renameMember changes the ID or the address of the only member: a single node becomes a node of a cluster, or the only node of a
// cluster has a new address. If the process ends before the change is complete, the next start repeats it.
func (s *Store) renameMember(config *raft.Config, transport raft.Transport, self raft.Server) error {
	// Raft applies the log to make a snapshot. The resulting table is not used.
	temporary := &Store{options: s.options, engine: engine.New(0), disk: s.disk}
	temporary.options.HistoryBytes = -1
	err := raft.RecoverCluster(config, stateMachine{temporary}, s.disk.Log, s.disk.Terms, s.disk.Snapshots, transport,
		raft.Configuration{Servers: []raft.Server{self}})
	if err != nil {
		return fmt.Errorf("the data directory %s cannot be made that of node %s: %w", s.options.Dir, self.ID, err)
	}
	return nil
}
