package redisstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// staleReplica starts a replica, and promotes it when it has all writes up to now. It lacks all later ones.
func staleReplica(t *testing.T, of *redistest.Server) *redistest.Server {
	t.Helper()
	replica := redistest.StartReplica(t, of, 0)
	of.Do("SET", "last write", "1")
	redistest.Eventually(t, "the replica has all writes", func() bool { return replica.Do("EXISTS", "last write") == "1" })
	replica.Do("REPLICAOF", "NO", "ONE")
	return replica
}

// wantHeld checks that no other owner can acquire keys. It retries each request until Redis
// replies.
func wantHeld(t *testing.T, s *Store, keys ...string) {
	t.Helper()
	var free []string
	for _, key := range keys {
		redistest.Eventually(t, "an answer about "+key, func() bool {
			_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "second", Keys: holdfast.Keys(key), Exp: time.Minute})
			if err == nil {
				free = append(free, key)
			}
			return err == nil || holdfast.ErrorCode(err) == holdfast.CodeLocked
		})
	}
	if free != nil {
		t.Errorf("%d of %d keys were granted to a second owner: %v", len(free), len(keys), free)
	}
}

// A replica that lacks the last writes replaces the primary. The servers live, so no lock is lost.
func TestFailoverLosesNoLock(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	stores := []*Store{openOver(t, proxy.URL()), openOver(t, proxy.URL())}
	var keys []string
	grant := func(n int) {
		for range n {
			key := fmt.Sprint("k", len(keys))
			keys = append(keys, key)
			lock(t, stores[len(keys)%2], "first", key, time.Minute)
		}
	}
	grant(20)
	replica := staleReplica(t, primary)
	grant(20)
	released := lock(t, stores[0], "first", "released", time.Minute)
	unlock(t, stores[1], "first", released)
	proxy.To(replica)
	proxy.Cut()
	wantHeld(t, stores[0], keys...)
	lockEventually(t, stores[1], "second", "released")
}

// The new primary lacks the end of a hold, and the grant of the request that waits for it. The request must not wait for another
// event.
func TestWaiterIsGrantedAfterFailover(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	toWaiting, proxy := redistest.NewProxy(t, primary), redistest.NewProxy(t, primary)
	waiting, s := openOver(t, toWaiting.URL()), openOver(t, proxy.URL())
	held := lock(t, s, "first", "k", time.Minute)
	granted := startWaiting(t, waiting, "second", "k")
	replica := staleReplica(t, primary)
	toWaiting.Silence()
	unlock(t, s, "first", held)
	for _, p := range []*redistest.Proxy{toWaiting, proxy} {
		p.To(replica)
		p.Cut()
	}
	wantGrant(t, "the request is granted", granted)
}

// The same, but the server has died at which the request waited. So its client asks at another one, and other requests are behind it.
func TestWaiterOfDeadServerIsGrantedAfterFailover(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	dead, s := openKillable(t, primary.URL()), openOver(t, proxy.URL())
	held := lock(t, s, "first", "k", time.Minute)
	startWaiting(t, dead, "second", "k")
	startWaiting(t, s, "third", "k")
	replica := staleReplica(t, primary)
	dead.kill()
	unlock(t, s, "first", held)
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, s, "first", "other")
	for range 2 { // then the server has evaluated its own requests
		last := replica.Do("ZSCORE", "{holdfast}:present", s.id)
		redistest.Eventually(t, "a heartbeat", func() bool { return replica.Do("ZSCORE", "{holdfast}:present", s.id) != last })
	}
	reply := make(chan error, 1)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "second", Keys: holdfast.Keys("k"), Exp: time.Minute, Wait: time.Minute})
		reply <- err
	}()
	wantGrant(t, "the request is granted", reply)
}

// A server restores a waiter that the new primary lacks, and crashes during the pause that follows
// the failover. The remaining server must remove that waiter. Otherwise Redis would later grant the
// key to a request that no client is waiting for.
func TestRestoredWaiterOfCrashedServerLeavesQueue(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	crashing, survivor := openKillable(t, proxy.URL()), openOver(t, proxy.URL())
	lock(t, survivor, "first", "k", time.Hour)
	replica := staleReplica(t, primary)
	startWaiting(t, crashing, "second", "k")
	proxy.To(replica)
	proxy.Cut()
	redistest.Eventually(t, "the server has restored its waiter", func() bool {
		return replica.Do("EXISTS", "{holdfast}:s:"+crashing.id) == "1"
	})
	crashing.kill()
	redistest.Eventually(t, "the waiter of the crashed server has left the queue", func() bool {
		state, err := survivor.Get(t.Context(), "k")
		return err == nil && len(state.Holders) == 1 && len(state.Waiters) == 0
	})
}

// One of two servers reaches the new primary late. The other one waits for it.
func TestFailoverWaitsForLateServer(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	toLate, proxy := redistest.NewProxy(t, primary), redistest.NewProxy(t, primary)
	late, s := openOver(t, toLate.URL()), openOver(t, proxy.URL())
	lock(t, s, "first", "warm", time.Minute)
	replica := staleReplica(t, primary)
	lock(t, late, "first", "k", time.Minute)
	primary.Kill()
	proxy.To(replica)
	proxy.Cut()
	time.AfterFunc(time.Second, func() { toLate.To(replica); toLate.Cut() })
	wantHeld(t, s, "k")
}

// The former primary becomes a replica, and keeps the connections of the servers. Each of them has to leave it.
func TestFailoverWithOpenConnections(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	stores := []*Store{openOver(t, proxy.URL()), openOver(t, proxy.URL()), openOver(t, proxy.URL())}
	replica := redistest.StartReplica(t, primary, 0)
	for round := range 3 {
		key := fmt.Sprint("k", round)
		redistest.Eventually(t, "the replica is linked", func() bool {
			return strings.Contains(replica.Do("INFO", "replication"), "master_link_status:up")
		})
		replica.Do("REPLICAOF", "NO", "ONE")
		lockEventually(t, stores[round], "first", key)
		primary.Do("REPLICAOF", replica.Host, fmt.Sprint(replica.Port))
		proxy.To(replica)
		for _, s := range stores {
			wantHeld(t, s, key)
			redistest.Eventually(t, "the server is ready", func() bool { return s.Ready(t.Context()) == nil })
		}
		primary, replica = replica, primary
	}
}

// The new primary lacks a request whose position is far ahead of its own counter, since its clock is behind. Later requests come
// behind it all the same.
func TestWaiterKeepsPlaceIfClockIsBehind(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	s := openOver(t, proxy.URL())
	lock(t, s, "first", "k", time.Minute)
	replica := staleReplica(t, primary)
	primary.Do("SET", "{holdfast}:last", fmt.Sprint(time.Now().Add(time.Minute).UnixMicro()))
	startWaiting(t, s, "second", "k")
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, s, "first", "other")
	startWaiting(t, s, "third", "k")
	state, err := s.Get(t.Context(), "k")
	if err != nil || len(state.Waiters) != 2 || state.Waiters[0].UID != "second" {
		t.Errorf("the queue is %+v (%v); want second and third", state.Waiters, err)
	}
}

// The replica has the first owner's hold, but lacks the end of this hold and the later holds of two other owners. The first owner must
// not find its hold again after the failover: it would not notice that others have worked in the meantime.
func TestHoldFromBeforeAnotherOneDoesNotReturn(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	s := openOver(t, proxy.URL())
	last := openOver(t, proxy.URL())
	held := lockShared(t, s, "first", "k")
	replica := staleReplica(t, primary)
	if done, err := servicetest.Update(t.Context(), s, []storeapi.Update{{UID: "first", Token: held, Exp: time.Millisecond}}); err != nil || !done {
		t.Fatal(done, err)
	}
	unlock(t, s, "second", lockEventually(t, s, "second", "k"))
	lockShared(t, last, "third", "k")
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, s, "first", "other")
	if left := holders(t, s, "k"); len(left) != 1 || left[0].UID != "third" {
		t.Errorf("the key is held by %+v; want only the third owner", left)
	}
}

func lockShared(t *testing.T, s *Store, uid, key string) holdfast.Token {
	t.Helper()
	grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{{Key: key, Mode: holdfast.Shared}}, Exp: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	return grant.Tokens[0]
}

// The clock of the new primary is behind, so holds from before the failover end late. But none returns that had expired.
func TestExpiredHoldDoesNotReturn(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	s := openOver(t, proxy.URL())
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "first", Keys: holdfast.Keys("k"), Exp: 100 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	lock(t, s, "first", "long", time.Minute)
	replica := redistest.StartReplica(t, primary, -time.Minute)
	redistest.Eventually(t, "the replica has the hold", func() bool { return replica.Do("EXISTS", "{holdfast}:k:long") == "1" })
	replica.Do("REPLICAOF", "NO", "ONE")
	redistest.Eventually(t, "the hold has expired", func() bool { return len(holders(t, s, "k")) == 0 })
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, s, "first", "other")
	if left := holders(t, s, "k"); len(left) != 0 {
		t.Errorf("the key is held by %+v; want a free key", left)
	}
	wantHeld(t, s, "long")
}

// The reply that contains a grant is lost, and the owner retries at a second server. After a
// failover, only the second server knows the hold, and it must restore the hold.
func TestHoldSurvivesWithoutItsFirstAnswer(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	toFirst, proxy := redistest.NewProxy(t, primary), redistest.NewProxy(t, primary)
	first, s := openOver(t, toFirst.URL()), openOver(t, proxy.URL())
	replica := staleReplica(t, primary)
	toFirst.Stall(false, true)
	go first.Lock(t.Context(), holdfast.LockRequest{UID: "first", Keys: holdfast.Keys("k"), Exp: time.Minute})
	redistest.Eventually(t, "Redis has the hold", func() bool { return len(holders(t, s, "k")) == 1 })
	lock(t, s, "first", "k", time.Minute)
	for _, p := range []*redistest.Proxy{toFirst, proxy} {
		p.To(replica)
		p.Cut()
	}
	wantHeld(t, s, "k")
}

// Redis restarts without its data, and so it does not know which servers there are.
func TestEmptyRestartWaitsForAllServers(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	toLate := redistest.NewProxy(t, server)
	late, s := openOver(t, toLate.URL()), openOver(t, server.URL())
	lock(t, late, "first", "k", time.Minute)
	toLate.Silence()
	server.Kill()
	server.Start()
	time.AfterFunc(200*time.Millisecond, toLate.Cut)
	wantHeld(t, s, "k")
}

// A server that comes too late counts the locks that its clients have lost, but not those that have expired.
func TestLateServerCountsLostLocks(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	lock(t, s, "second", "k", time.Minute)
	for exp, want := range map[time.Duration]int64{time.Minute: 1, time.Millisecond: 0} {
		granted := change{
			kind: granted, repliedAt: s.micros(time.Now().Add(-time.Second)), hold: holdfast.Hold{Key: "k", UID: "first", Version: 1, Exp: exp},
		}
		reply, err := s.runTerm(t.Context(), s.term.Load().name, "late", []change{granted})
		if err != nil || reply.state != "open" || reply.lost != want {
			t.Errorf("a hold of %v, a second later: %+v, %v; want %d lost", exp, reply, err, want)
		}
	}
}

// Two servers have granted the same request. One response was lost, and its server replays the
// revocation after a failover. The hold must remain, because the other response was delivered.
func TestDeliveredHoldIsNotRevokedAfterFailover(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	s, other := openOver(t, proxy.URL()), openOver(t, proxy.URL())
	replica := staleReplica(t, primary)
	held := lock(t, s, "first", "k", time.Minute)
	other.recordRevocation(time.Now(), append(fastRevocation("first", encodeAsks(holdfast.LockRequest{Keys: holdfast.Keys("k")}), int64(held.Version)), "answer"))
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, other, "first", "another")
	redistest.Eventually(t, "the revocation is repeated", func() bool {
		return !other.retries.any()
	})
	wantHeld(t, s, "k")
}

// Clients give up their grants before and after a failover. A hold must remain exactly as long as
// some client still has a grant for it.
func TestGivenUpHoldsEndAfterFailover(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	stores := []*Store{openOver(t, proxy.URL()), openOver(t, proxy.URL())}
	revoke := func(i int, token holdfast.Token) {
		t.Helper()
		if left, err := stores[i].Revoke(t.Context(), "first", []holdfast.Token{token}); err != nil {
			t.Fatal(left, err)
		}
	}
	early := lock(t, stores[0], "first", "granted on both", time.Minute)
	replica := staleReplica(t, primary)
	revoke(0, early)
	revoke(0, lock(t, stores[0], "first", "before", time.Minute))
	after := lock(t, stores[0], "first", "after", time.Minute)
	both, one := lock(t, stores[0], "first", "two answers", time.Minute), lock(t, stores[0], "first", "one delivered", time.Minute)
	lock(t, stores[1], "first", "two answers", time.Minute)
	lock(t, stores[1], "first", "one delivered", time.Minute)
	revoke(1, both)
	revoke(0, one)
	proxy.To(replica)
	proxy.Cut()
	lockEventually(t, stores[0], "first", "another")
	revoke(0, after)
	revoke(0, both)
	wantHeld(t, stores[1], "one delivered")
	for _, key := range []string{"granted on both", "before", "after", "two answers"} {
		lockEventually(t, stores[1], "second", key)
	}
}

// A request is sent before a failover, but runs on the new primary, which counts its response. The
// server cannot know that, and replays the grant. Redis must not count the response a second time.
func TestAnswerOfThisTermIsNotCountedTwice(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	held := lock(t, s, "first", "k", time.Minute)
	lock(t, s, "first", "k", time.Minute)
	late := change{kind: granted, repliedAt: s.micros(time.Now()), hold: holdfast.Hold{Key: "k", UID: "first", Version: held.Version, Exp: time.Minute}}
	if reply, err := s.runTerm(t.Context(), s.term.Load().name, "late", []change{late}); err != nil || reply.lost > 0 {
		t.Fatal(reply, err)
	}
	for range 2 {
		if _, err := s.Revoke(t.Context(), "first", []holdfast.Token{held}); err != nil {
			t.Fatal(err)
		}
	}
	if left := holders(t, s, "k"); len(left) > 0 {
		t.Errorf("the key is held by %+v; want a free key", left)
	}
}
