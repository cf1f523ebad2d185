package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/raftsim"
)

// refusesStart checks that starting the node fails with an error that contains reason.
func (n *node) refusesStart(reason string) {
	n.t.Helper()
	s, err := openStore(n.t.Context(), n.options)
	if err == nil {
		s.Close()
		n.t.Fatalf("node %s has started, want the error: %s", n.options.Node.ID, reason)
	}
	if !strings.Contains(err.Error(), reason) {
		n.t.Fatalf("got %v, want: %s", err, reason)
	}
}

// loseDisk gives the node an empty disk and no Join, and a bootstrap wait long enough for its
// cluster to connect.
func (n *node) loseDisk() {
	n.options.Dir = n.t.TempDir()
	n.options.Node.Join = nil
	n.options.Node.bootstrapWaitOverride = time.Minute
}

func TestFirstNodeThatLostItsDiskBootstrapsNoSecondCluster(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	a.stop()
	a.loseDisk()
	a.refusesStart("holdfast cluster remove a")
	// The others do not call a removed node.
	if err := b.RemoveNode(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	a.options.Node.bootstrapWaitOverride = time.Millisecond
	a.refusesStart("node a has not joined its cluster yet")
	a.options.Node.Join = asking(t, b.url)
	a.start()
	awaitVoters(t, nodes...)
}

func TestRefusedNodeMayJoinUnderAnotherID(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	a.stop()
	a.loseDisk()
	a.refusesStart("choose another ID")
	a.options.Node.ID, a.options.Node.PeerAddr, a.options.Node.Join = "d", freeport.Address(t), asking(t, b.url)
	a.start()
	eventually(t, func() bool {
		c, err := b.Cluster(t.Context())
		return err == nil && len(c.Nodes) == 4 && c.Nodes[3].ID == "d" && c.Nodes[3].Role == holdfast.RoleFollower
	})
}

// The process has ended between choosing the name of the new cluster and writing the first entry.
func TestInterruptedBootstrapListensAgain(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	a := nodes[0]
	a.stop()
	a.loseDisk()
	d, err := disk.Open(disk.Options{Dir: a.options.Dir, Logger: a.options.Logger, SnapshotBytes: 1 << 20})
	if err == nil {
		err = d.Close()
	}
	if err == nil {
		err = (&disk.Identity{Cluster: "another", ID: "a", Bootstrapped: true, Empty: true}).Write(a.options.Dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	a.refusesStart("holdfast cluster remove a")
	a.refusesStart("node a has not joined its cluster yet")
}

func TestNewNodeAtAddressOfMemberBootstrapsNoCluster(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	a.stop()
	a.loseDisk()
	a.options.Node.ID = "new"
	a.refusesStart("the peer address " + a.options.Node.PeerAddr + " belongs to node a")
	if err := b.RemoveNode(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	a.options.Node.bootstrapWaitOverride = time.Millisecond
	a.start() // a was never a member
	awaitVoters(t, a)
}

// While the others are down, a first node that has lost its disk looks like a new one.
func TestSecondClusterEndsWhenFirstOneCalls(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	a, b, c := nodes[0], nodes[1], nodes[2]
	for _, n := range nodes {
		n.stop()
	}
	a.loseDisk()
	a.options.Node.bootstrapWaitOverride = time.Millisecond
	a.start()
	awaitVoters(t, a)
	lock(t, a, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	b.start()
	select {
	case err := <-a.Failed():
		if !strings.Contains(err.Error(), "two clusters have a node a: node b of cluster") {
			t.Fatal(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("both clusters grant the key")
	}
	a.stop()
	c.start()
	awaitLeader(t, b, c)

	a.options.Node.bootstrapWaitOverride = time.Minute
	a.refusesStart("two clusters have a node a")
	b.stop()
	c.stop()
	a.options.Node.bootstrapWaitOverride = time.Second
	a.start() // the second cluster has ended
	if held, err := a.Check(t.Context(), []string{"x"}); err != nil || !held {
		t.Fatal(held, err)
	}
}

func awaitLeader(t *testing.T, nodes ...*node) {
	t.Helper()
	eventually(t, func() bool {
		for _, n := range nodes {
			if n.Ready(t.Context()) != nil {
				return false
			}
		}
		return true
	})
}

// If the second cluster has other members, an operator has to decide which cluster remains. A restored cluster exists on purpose.
func TestClusterWithMembersOrStateContinuesAfterCall(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*disk.Identity){
		"restored":     func(i *disk.Identity) { i.Empty = false },
		"another node": func(i *disk.Identity) { i.ID = "b" },
	} {
		t.Run(name, func(t *testing.T) {
			a := newNode(t, "a", t.TempDir()).start()
			awaitVoters(t, a)
			call := &peers.Handshake{Purpose: peers.ForRaft, Cluster: "another", From: "z", To: "a"}
			changed := *a.members.identity
			change(&changed)
			if a.members.yieldsTo(call, &changed) || !a.members.yieldsTo(call, a.members.identity) {
				t.Errorf("with %+v the cluster ends: %v", changed, a.members.yieldsTo(call, &changed))
			}
		})
	}
	nodes := cluster(t, "a", "b")
	nodes[0].members.handleOtherCluster(&peers.Handshake{Purpose: peers.ForRaft, Cluster: "another", From: "z", To: "a"})
	select {
	case err := <-nodes[0].Failed():
		t.Fatal(err)
	default:
	}
}

// Connections of other programs do not matter.
func TestBootstrapWaitsFiveElectionTimeouts(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{
		100 * time.Millisecond: 2 * time.Second,
		time.Second:            5 * time.Second,
	} {
		bubble.Test(t, func(t *testing.T) {
			network := raftsim.NewNetwork(1, 2)
			disk := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
			options := Options{
				Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), openStorage: storage(disk),
				Node: &Node{
					ID: "a", PeerAddr: "a:7000", ElectionTimeout: timeout, Serve: serveLeading,
					network: raftsim.NewPort(network, 0, "a:7000"), transport: raftsim.NewTransport(network, 0, "a@a:7000"),
				},
			}
			go func() {
				time.Sleep(time.Second)
				stranger := raftsim.NewPort(network, 1, "b:7000")
				for _, line := range []string{"GET / HTTP/1.1\n", "holdfast/1 raft C b\n"} {
					conn, err := stranger.Dial(context.Background(), "a:7000")
					if err != nil {
						t.Error(err)
						return
					}
					conn.Write([]byte(line))
					defer conn.Close()
				}
			}()
			began := time.Now()
			s, err := openStore(t.Context(), options)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if took := time.Since(began); took < want || took > want+time.Second {
				t.Errorf("with an election timeout of %v, the bootstrap begins after %v, want %v", timeout, took, want)
			}
		})
	}
}

func TestBootstrapWaitEndsWithContext(t *testing.T) {
	n := newNode(t, "a", t.TempDir())
	n.options.Node.bootstrapWaitOverride = time.Hour
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	if s, err := openStore(ctx, n.options); !errors.Is(err, context.Canceled) {
		if err == nil {
			s.Close()
		}
		t.Fatal(err)
	}
	if i, err := disk.ReadIdentity(n.options.Dir); i != nil || err != nil {
		t.Fatal(i, err)
	}
}
