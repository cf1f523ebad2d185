package raftstore

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/logtest"
)

// For example, the certificates of all nodes have expired. The connections of raft stay open, so the leader still leads.
func TestLeaderServesWhileNodesRefuseNewConnections(t *testing.T) {
	t.Parallel()
	nodes := stableCluster(t, inMemory, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	held := lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	refuse := func(refuses bool) {
		for _, n := range nodes {
			n.options.Node.network.(*cable).refuses.Store(refuses)
		}
	}
	refuse(true)
	c := &leader.confirmations
	c.mu.Lock()
	c.nodes = nil // as if the connections for questions had been idle for a minute
	c.mu.Unlock()

	if extension, err := leader.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Tokens: held.Tokens, Exp: time.Hour}); err != nil || len(extension.Tokens) != 1 {
		t.Errorf("extension: %+v, %v", extension, err)
	}
	if _, err := leader.Lock(t.Context(), holdfast.LockRequest{UID: "other", Keys: holdfast.Keys("x")}); holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Errorf("lock of a held key: %v", err)
	}
	const reads = 400
	before := leader.raft.LastIndex()
	var running sync.WaitGroup
	for range reads {
		running.Go(func() {
			if held, err := leader.Check(t.Context(), []string{"x"}); err != nil || !held {
				t.Errorf("check: %v, %v", held, err)
			}
		})
	}
	running.Wait()
	if entries := leader.raft.LastIndex() - before; entries > reads/2 {
		t.Errorf("%d entries for %d reads", entries, reads)
	}

	for _, n := range others {
		eventually(t, func() bool { return n.Ready(t.Context()) != nil })
		if reason := fmt.Sprint(n.Ready(t.Context())); !strings.Contains(reason, errCut.Error()) || !strings.Contains(reason, leader.members.identity.ID) {
			t.Errorf("not ready: %s", reason)
		}
	}
	if err := leader.Ready(t.Context()); err != nil || !leader.RaftStats().Refused {
		t.Errorf("the leader: %v, refused: %v", err, leader.RaftStats().Refused)
	}
	// A stable leader stays in office for a while without its connections, but it cannot serve a read.
	if held, err := leader.Check(t.Context(), []string{"x"}); err != nil || !held {
		t.Errorf("check after the followers became unready: got %v, %v; want true", held, err)
	}
	refuse(false)
	eventually(t, func() bool { return !leader.RaftStats().Refused }) // although the cluster is idle
	for _, n := range nodes {
		eventually(t, func() bool {
			_, err := n.Check(t.Context(), []string{"x"})
			return err == nil && n.Ready(t.Context()) == nil && !n.RaftStats().Refused
		})
	}
}

func TestDialFailureIsLoggedOnlyIfItLasts(t *testing.T) {
	for _, test := range []struct {
		name      string
		lasts     time.Duration
		wantLines int
	}{
		{"during a restart", 400 * time.Millisecond, 0},
		{"with an expired certificate", time.Minute, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var log logtest.Log
				s := &Store{ctx: t.Context(), options: Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
				for range 2 {
					s.setDialFailure("b refuses connections", "reads are slower")
					time.Sleep(test.lasts)
					s.setDialFailure("", "")
				}
				time.Sleep(time.Minute)
				for _, line := range []string{"to other nodes fail", "succeed again"} {
					if got := strings.Count(log.String(), line); got != test.wantLines {
						t.Errorf("got %d lines with %q, want %d:\n%s", got, line, test.wantLines, log.String())
					}
				}
			})
		})
	}
}
