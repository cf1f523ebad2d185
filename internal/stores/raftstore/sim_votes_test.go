package raftstore

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"holdfast/internal/stores/raftstore/peers"
)

// A follower votes when it has not heard from the leader for the election timeout, and not earlier.
func TestFollowerVotesOnceLeaderIsSilent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		for !w.asksForVotes() && !t.Failed() {
		}
		w.end()
	})
}

// asksForVotes requests a follower's vote shortly before and after the election timeout. It returns
// false if Raft's own random check of the last contact fell in between.
func (w *world) asksForVotes() bool {
	leader := w.leader()
	candidate, l := w.nodes[(leader.index+1)%3], w.nodes[(leader.index+2)%3].running()
	goesByLeader := func() bool { at, _ := l.raft.LeaderWithID(); return at == peers.Address(leader.id, leader.address) }
	votes := func() (before, then bool) {
		last, term := l.raft.LastIndex(), l.raft.CurrentTerm()
		head := raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate.id), Addr: []byte(peers.Address(candidate.id, candidate.address)),
		}
		first, _ := l.transport.Deliver(&raft.RequestPreVoteRequest{RPCHeader: head, Term: term + 1, LastLogIndex: last, LastLogTerm: term}, nil)
		second, _ := l.transport.Deliver(&raft.RequestVoteRequest{RPCHeader: head, Term: term + 1, LastLogIndex: last, LastLogTerm: term}, nil)
		return first.Response.(*raft.RequestPreVoteResponse).Granted, second.Response.(*raft.RequestVoteResponse).Granted
	}
	silentFor := func(long time.Duration) {
		for time.Since(l.raft.LastContact()) < long {
			time.Sleep(time.Millisecond)
		}
	}
	w.eventually("it hears of the leader", goesByLeader)
	defer w.cut(func(from, to int) bool { return true })()
	silentFor(simElection - 5*time.Millisecond)
	if before, then := votes(); before || then {
		w.t.Error("the node votes although it has heard from the leader:", before, then)
	}
	silentFor(simElection)
	if !goesByLeader() {
		return false
	}
	if before, then := votes(); !before || !then {
		w.t.Error("the node does not vote although it has not heard from the leader:", before, then)
	}
	return true
}
