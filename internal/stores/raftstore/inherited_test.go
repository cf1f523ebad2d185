package raftstore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
)

// revocationTime is ample for a revocation to reach the next leader.
const revocationTime = 5 * time.Second

// The old leader knows that a grant was not delivered, and the new leader revokes it. The new leader keeps holds that it has
// confirmed to their owner, and replaces an upgrade by the shared hold from before.
func TestNextLeaderRevokesUndeliveredGrant(t *testing.T) {
	t.Parallel()
	nodes := clusterWith(t, inMemory, "a", "b", "c")
	leader, _ := leaderOf(t, nodes)
	grants := map[string][]holdfast.Token{}
	for _, key := range []string{"undelivered", "confirmed", "of an earlier term"} {
		grants[key] = lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour}).Tokens
	}
	many := make([]string, maxHoldsPerRequest+1)
	for i := range many {
		many[i] = fmt.Sprint("many ", i)
	}
	grants["many"] = lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(many...), Exp: time.Hour}).Tokens
	shared := holdfast.LockRequest{UID: "u", Keys: []holdfast.Ask{{Key: "upgraded", Mode: holdfast.Shared}}, Exp: time.Hour}
	before := lock(t, leader, shared).Tokens[0]
	grants["upgraded"] = lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("upgraded"), Exp: time.Hour}).Tokens

	for _, key := range []string{"undelivered", "many", "upgraded"} {
		replicatedLog{leader.Store}.RevokeAtNextLeader(leader.term.Load(), "u", func() []holdfast.Token { return grants[key] })
	}
	if err := leader.StepDown(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool {
		held, err := nodes[0].Check(t.Context(), append(many, "undelivered"))
		return err == nil && !held
	})
	eventually(t, func() bool {
		state, err := nodes[0].Get(t.Context(), "upgraded")
		return err == nil && len(state.Holders) == 1 && state.Holders[0].Version == before.Version
	})

	next, _ := leaderOf(t, nodes)
	if _, err := next.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Tokens: grants["confirmed"], Exp: time.Minute}); err != nil {
		t.Fatal(err)
	}
	for _, q := range []peers.Request{
		{UID: "u", Tokens: grants["confirmed"], Term: next.term.Load() - 1},
		{UID: "u", Tokens: grants["of an earlier term"], Term: next.term.Load() - 2}, // a leader in between may have confirmed it
	} {
		if reply := next.revokeInherited(q); reply.Error != "" {
			t.Fatalf("%+v", reply)
		}
		if held, err := next.Check(t.Context(), []string{q.Tokens[0].Key}); err != nil || !held {
			t.Errorf("%s: %v, %v", q.Tokens[0].Key, held, err)
		}
	}
}

// The leader is disconnected while its grant is in flight, and its client gives up. The next leader has the hold, which must end
// after the grace period, unless its owner has asked for it again.
func TestGrantThatFormerLeaderHasNotDeliveredIsRevoked(t *testing.T) {
	for name, confirmed := range map[string]bool{"the client has disconnected": false, "the client has asked again": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWorld(t, 1, 3, false)
				former := w.leader()
				heal := w.cut(func(_, to int) bool { return to == former.index })
				ctx, giveUp := context.WithCancel(context.Background())
				answer := make(chan error, 1)
				req := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}
				go func() {
					_, err := former.running().Lock(ctx, req)
					answer <- err
				}()
				time.Sleep(20 * time.Millisecond)
				giveUp()
				if err := <-answer; err == nil {
					t.Fatal("the request was granted without a majority")
				}
				other := w.nodes[(former.index+1)%3].running()
				held := func() bool {
					locked, err := other.Check(context.Background(), []string{"x"})
					return err == nil && locked
				}
				w.eventually("the next leader has the hold", held)
				heal()
				if confirmed {
					lock(t, other, req)
				}
				time.Sleep(2*simKeep + revocationTime)
				if held() != confirmed {
					t.Errorf("held in the end: %v", !confirmed)
				}
				w.end()
			})
		})
	}
}

// A node loses leadership, and only then notices that a client has not received its grant. The next
// leader must revoke the grant, except if either node has delivered it in a later response.
func TestFormerLeaderPassesRevocationOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		former := w.leader().running()
		request := func(key string) holdfast.LockRequest {
			return holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour}
		}
		grants := map[string][]holdfast.Token{}
		for _, key := range []string{"undelivered", "answered twice", "answered by the next leader"} {
			grants[key] = lock(t, former, request(key)).Tokens
		}
		lock(t, former, request("answered twice"))
		if err := former.StepDown(context.Background()); err != nil {
			t.Fatal(err)
		}
		w.eventually("another node leads", func() bool { return !former.leading.Load() && len(w.leaders()) == 1 })
		lock(t, former, request("answered by the next leader"))
		for key, tokens := range grants {
			if left, err := former.Revoke(context.Background(), "u", tokens); err != nil || left != storeapi.RevokeUnknown {
				t.Errorf("%s: left behind: %v, %v", key, left, err)
			}
		}
		time.Sleep(revocationTime)
		for key := range grants {
			if held, err := former.Check(context.Background(), []string{key}); err != nil || held != (key != "undelivered") {
				t.Errorf("%s: held: %v, %v", key, held, err)
			}
		}
		w.end()
	})
}

// The leader cannot write a revocation, and the leader change that follows is slow. The revocation
// must still reach the next leader.
func TestRevocationOutlastsSlowLeaderChange(t *testing.T) {
	for name, delay := range map[string]struct{ stepDown, election time.Duration }{
		"late step-down": {stepDown: simKeep - 100*time.Millisecond},
		"long election":  {election: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWorld(t, 1, 3, false)
				former := w.leader().running()
				tokens := lock(t, former, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}).Tokens
				replicatedLog{former.Store}.RevokeAtNextLeader(former.term.Load(), "u", func() []holdfast.Token { return tokens })
				time.Sleep(delay.stepDown)
				if delay.election > 0 {
					heal := w.cut(func(int, int) bool { return true })
					time.Sleep(delay.election)
					heal()
				} else if err := former.StepDown(context.Background()); err != nil {
					t.Fatal(err)
				}
				w.eventually("the next leader revokes the grant", func() bool {
					held, err := former.Check(context.Background(), []string{"x"})
					return err == nil && !held
				})
				w.end()
			})
		})
	}
}

// A client gets no response, and the leader waits for it to retry. During the wait, the leader
// loses leadership and regains it. Its new lease clock does not know which responses were lost.
func TestUnansweredGrantIsRevokedByLeaderThatReturns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		l := leader.running()
		request := func(key string) holdfast.LockRequest {
			return holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour}
		}
		abandon := func(key string) {
			grant := lock(t, l, request(key))
			l.local.Abandon(&table.Command{Op: table.Lock, UID: "u", Wait: true}, engine.Result{Status: table.Granted, Tokens: grant.Tokens})
		}
		w.nodes[(leader.index+1)%3].keepDown(1)
		w.nodes[(leader.index+1)%3].crash(0)
		abandon("unanswered")
		abandon("answered later")
		lock(t, l, request("answered later"))
		abandon("answered by the new clock")
		heal := w.cut(func(from, to int) bool { return from == leader.index || to == leader.index })
		ctx, cancel := context.WithCancel(context.Background())
		go l.Lock(ctx, request("last entry")) // so that no other node can be elected
		w.eventually("it stops leading", func() bool { return !l.leading.Load() })
		cancel()
		heal()
		w.eventually("it leads again", func() bool { return l.leading.Load() })
		lock(t, l, request("answered by the new clock"))
		time.Sleep(2*simKeep + revocationTime)
		for key, want := range map[string]bool{"unanswered": false, "answered later": true, "answered by the new clock": true} {
			if held, err := l.Check(context.Background(), []string{key}); err != nil || held != want {
				t.Errorf("%s: held: %v, %v", key, held, err)
			}
		}
		w.nodes[(leader.index+1)%3].keepDown(-1)
		w.nodes[(leader.index+1)%3].start()
		w.end()
	})
}
