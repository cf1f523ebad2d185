package raftstore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/servicetest"
)

// A node may be down when a request is withdrawn, and still have the request when it returns.
func TestAnnouncementIsRepeatedUntilNodeAnswers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		late := w.nodes[(leader.index+1)%3]
		back := takeDown(late)
		heard := make(chan bool, 1)
		go func() { heard <- leader.running().Announce(context.Background(), []byte(`"text"`)) }()
		time.Sleep(announceRetryInterval + announceRetryInterval/4)
		back()
		late.running().OnAnnouncement(func(context.Context, []byte) bool { return true })
		if !<-heard {
			t.Error("the node that was down did not get the message")
		}
		w.end()
	})
}

func TestAnnouncementWithoutRetryDoesNotWaitForANodeThatIsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		back := takeDown(w.nodes[(leader.index+1)%3])
		began := time.Now()
		leader.running().Announce(storeapi.WithRetryPolicy(context.Background(), storeapi.NoRetry), []byte(`"text"`))
		if took := time.Since(began); took >= announceRetryInterval {
			t.Errorf("the delivery ended after %v, want less than %v", took, announceRetryInterval)
		}
		back()
		w.end()
	})
}

// A follower continues a release after its client has disconnected. The leader must not release holds that the owner has extended
// since.
func TestFollowerContinuesRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		l, follower := leader.running(), w.nodes[(leader.index+1)%3].running()
		ctx := context.Background()
		keys := make([]string, 2*maxHoldsPerRequest+1)
		for i := range keys {
			keys[i] = fmt.Sprint("k", i)
		}
		grant, err := l.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(keys...), Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		arrived := time.Now()
		time.Sleep(time.Second)
		if _, err := l.Extend(ctx, holdfast.ExtendRequest{UID: "u", Tokens: grant.Tokens[:1], Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		replaced := lateRelease{holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens[1:2]}, "the note of an earlier owner"}
		if !follower.releaseAtLeader(ctx, replaced, arrived) {
			t.Error("the leader has not answered")
		}
		if lock, err := l.Get(ctx, keys[1]); err != nil || len(lock.Holders) == 0 {
			t.Errorf("a release has ended a hold with another note: %v", err)
		}
		if !follower.releaseAtLeader(ctx, lateRelease{UnlockRequest: holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}}, arrived) {
			t.Error("the leader has not answered")
		}
		page, err := l.List(ctx, holdfast.ListRequest{UID: "u"})
		if err != nil || len(page.Locks) != 1 || page.Locks[0].Key != keys[0] {
			t.Errorf("u holds %+v, %v; want only the key that it has extended", page.Locks, err)
		}
		w.end()
	})
}

// The caller then sends the request to the next leader.
func TestFormerLeaderRefusesRequestsOfNodes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		asks, former := w.nodes[(leader.index+1)%3].running(), w.nodes[(leader.index+2)%3].running()
		link := newNodeClient(asks.peers, former.peers.Self(), maxForwardingDials)
		to := remoteLeader{link, 0}
		token := holdfast.Token{Key: "x", Version: 1}
		_, updated := servicetest.Update(context.Background(), to, []storeapi.Update{{UID: "u", Token: token, Release: true}})
		_, revoked := to.Revoke(context.Background(), "u", []holdfast.Token{token})
		for what, err := range map[string]error{"update": updated, "revoke": revoked} {
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || isUnknown(err) {
				t.Errorf("%s: got %v, want CodeUnavailable without an effect", what, err)
			}
		}
		link.close()
		w.end()
	})
}
