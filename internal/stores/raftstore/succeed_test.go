package raftstore

import (
	"testing"
	"time"
)

// The others need not wait for the election timeout, unless both ask for votes at the same moment.
func TestLeaderWhoseProcessHasEndedIsSucceededEarly(t *testing.T) {
	const rounds = 6
	early := 0
	for seed := range uint64(rounds) {
		inVirtualTime(t, func(t *testing.T) {
			w := newWorld(t, seed, 3, false)
			old := w.leader()
			time.Sleep(2 * pingInterval) // until the nodes are connected
			old.keepDown(1)
			old.crash(0)
			time.Sleep(simElection * 9 / 10)
			if leaders := w.leaders(); len(leaders) == 1 && leaders[0] != old.id {
				early++
			}
			w.end()
		})
	}
	if early < rounds/2 {
		t.Errorf("the process of the leader has ended in %d rounds, and another node led early in %d", rounds, early)
	}
}

func TestRunningLeaderIsNotSucceeded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		term := leader.running().raft.CurrentTerm()
		for _, n := range w.nodes {
			if n != leader && n.running() != nil {
				n.running().campaignIfLeaderExited(t.Context(), leader.id) // as if only its connection had ended
			}
		}
		time.Sleep(simElection)
		if now := leader.running().raft.CurrentTerm(); w.leader() != leader || now != term {
			t.Errorf("%s leads in term %d; %s led in term %d", w.leader().id, now, leader.id, term)
		}
		w.end()
	})
}
