package raftstore

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/bubble"
)

func TestOnlyAnswersToThisRoundInThisTermConfirm(t *testing.T) {
	var c confirmations
	others := []*confirmer{
		{confirmedRound: 7, term: 3},                 // in time
		{confirmedRound: 6, term: 3},                 // to an earlier question
		{confirmedRound: 7, term: 4},                 // the node knows of a later leader
		{confirmedRound: 6, term: 3, failedRound: 7}, // the node cannot be asked
	}
	confirmed, possible, news := c.count(others, 7, 3)
	if confirmed != 1 || possible != 2 || news == nil {
		t.Errorf("%d nodes have confirmed, and %d may", confirmed, possible)
	}
}

// This node and members that are not voters do not count for the majority.
func TestOnlyOtherVotersAreAsked(t *testing.T) {
	members := []raft.Server{
		{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1"}, {ID: "c", Address: "c:1", Suffrage: raft.Nonvoter}, {ID: "d", Address: "d:1"},
	}
	at := func(member raft.Server, address raft.ServerAddress) bool { return member.Address == address }
	if others := otherVoters(members, "a"); !slices.EqualFunc(others, []raft.ServerAddress{"b:1", "d:1"}, at) {
		t.Errorf("asked: %v", others)
	}
	if others := otherVoters(members[:1], "a"); len(others) != 0 {
		t.Errorf("a single node asks %v", others)
	}
}

// Each call must ask the nodes again.
func TestLeaderIsConfirmedByMajority(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	for range 3 {
		if err := leader.confirmLeadership(); err != nil {
			t.Fatal(err)
		}
	}
	if err := others[0].confirmLeadership(); err != raft.ErrNotLeader {
		t.Errorf("a follower is confirmed: %v", err)
	}
	others[0].stop()
	eventually(t, func() bool { return leader.confirmLeadership() == nil })
	others[1].options.Node.network.(*cable).cut.Store(true)
	began := time.Now()
	if err := leader.confirmLeadership(); err == nil {
		t.Error("a leader without the other nodes is confirmed")
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("the isolated leader noticed that after %v", took)
	}
	others[1].options.Node.network.(*cable).cut.Store(false)
}

// A node becomes the leader again in a later term, and has not yet applied the entries of the
// leader in between. It must not serve reads from its outdated table.
func TestLeaderIsNotConfirmedByEarlierTerm(t *testing.T) {
	s := open(t, t.TempDir())
	req := holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour}
	lock(t, s, req)
	if err := (replicatedLog{s}).Verify(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.term.Add(^uint64(0))
	if err := (replicatedLog{s}).Verify(t.Context()); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Errorf("Verify returns %v", err)
	}
	// While commands are in flight, a request goes through the log, which is as safe.
	wantRefused := func(what string, ask func() error) {
		t.Helper()
		var err error
		for range 100 {
			if err = ask(); holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
				return
			}
		}
		t.Errorf("%s: %v", what, err)
	}
	wantRefused("it is extended", func() error {
		_, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Second})
		return err
	})
	wantRefused("it is granted again", func() error {
		_, err := s.Lock(t.Context(), req)
		return err
	})
	if err := s.asLeader().Backup(t.Context(), io.Discard); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Errorf("Backup returns %v", err)
	}
	if r := s.members.isMember("b"); r.Error == "" || !r.Retry {
		t.Errorf("the node says who is a member: %+v", r)
	}
}

// A response counts for the round in which its request was sent, even if later rounds have started
// since.
func TestAnswerCountsForRoundOfItsQuestion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		s := &Store{peers: dialing(called{near})}
		c := &s.confirmations
		c.round = 1
		other := &confirmer{wake: make(chan struct{}, 1)}
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		go s.pollTerm(ctx, other, peers.Address("b", "b:1"))
		other.wake <- struct{}{}
		lines := bufio.NewReader(far)
		lines.ReadString('\n')
		far.Write([]byte("ok\n"))
		lines.ReadString('\n')
		c.mu.Lock()
		c.round++ // another request begins a new round, perhaps after a new leader
		c.mu.Unlock()
		far.Write([]byte("{\"term\":3}\n"))
		synctest.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		if other.confirmedRound != 1 || other.term != 3 {
			t.Errorf("the answer counts for round %d with term %d, want round 1 with term 3", other.confirmedRound, other.term)
		}
	})
}

// called is a network that yields only conn.
type called struct{ conn net.Conn }

func (called) Listen(string) (net.Listener, error)              { return nil, errors.ErrUnsupported }
func (c called) Dial(context.Context, string) (net.Conn, error) { return c.conn, nil }

// The other node may have closed an idle connection, which this node notices only with the next question.
func TestQuestionIsAskedAgainOverNewConnection(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", t.TempDir()).start()
	awaitVoters(t, n)
	ask := func(line *peers.RPCConn) (*peers.RPCConn, error) {
		line, r, err := n.peers.CallOver(t.Context(), line, n.peers.Self(), peers.Request{Op: peers.OpTerm})
		if err == nil && r.Term == 0 {
			t.Errorf("the answer is %+v", r)
		}
		return line, err
	}
	first, err := ask(nil)
	if err != nil {
		t.Fatal(err)
	}
	if same, err := ask(first); err != nil || same != first {
		t.Fatalf("the second question did not use the same connection: %v", err)
	}
	first.Close()
	second, err := ask(first)
	if err != nil || second == first {
		t.Fatalf("a question over a closed connection: %v", err)
	}
	n.options.Node.network.(*cable).cut.Store(true)
	if line, err := ask(second); err == nil || line != nil {
		t.Error("the connection is missing")
	}
}
