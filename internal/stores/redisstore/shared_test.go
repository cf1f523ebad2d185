package redisstore

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// Several clients of one owner send the same request. Two of them wait at the same queue position.
// Each of the others gets the grant directly from its own script call. The hold must end when the
// last client gives up its grant, in any order.
func TestHoldLastsUntilAllClientsGiveUp(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	for asked := range 3 { // the number of clients that do not wait
		held := lock(t, s, "holder", "x", time.Minute)
		waiting := startClients(t, s, 2)
		unlock(t, s, "holder", held)
		for i := range waiting {
			wantGrant(t, "a client that has waited", waiting[i])
		}
		token := holdfast.Token{}
		for range asked {
			token = lock(t, s, "b", "x", time.Minute)
		}
		if asked == 0 {
			token = holdfast.Token{Key: "x", Version: holders(t, s, "x")[0].Version}
		}
		for left := len(waiting) + asked; left > 0; left-- {
			if held := holders(t, s, "x"); len(held) != 1 {
				t.Fatalf("%d clients have the grant, and x is held by %+v, want b", left, held)
			}
			if left, err := s.Revoke(t.Context(), "b", []holdfast.Token{token}); err != nil || left == storeapi.RevokeUnknown {
				t.Errorf("revoke: got %v, %v, want a known outcome", left, err)
			}
		}
		if held := holders(t, s, "x"); len(held) > 0 {
			t.Errorf("all clients have given up, and x is held by %+v", held)
		}
	}
}

// startClients starts n requests of b for x that wait at the same queue position.
func startClients(t *testing.T, s *Store, n int) (waiting []<-chan error) {
	t.Helper()
	for range n {
		waiting = append(waiting, startWaiting(t, s, "b", "x"))
	}
	redistest.Eventually(t, "all wait", func() bool {
		s.waiters.mu.Lock()
		defer s.waiters.mu.Unlock()
		for _, w := range s.waiters.byTicket {
			return w.requests == n
		}
		return false
	})
	return waiting
}

// All clients that have waited for a grant give it up at the same time. Redis has counted one
// response for all of them, so its count must drop by only one. Another client has received the
// grant separately, and must keep the hold.
func TestClientsThatGiveUpAtOnceLeaveTheHoldToAnother(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	for range 30 {
		held := lock(t, s, "holder", "x", time.Minute)
		waiting := startClients(t, s, 50)
		unlock(t, s, "holder", held)
		for i := range waiting {
			wantGrant(t, "a client that has waited", waiting[i])
		}
		token := lock(t, s, "b", "x", time.Minute)
		done := make(chan error, len(waiting))
		begin := make(chan struct{})
		for range waiting {
			go func() {
				<-begin
				_, err := s.Revoke(context.Background(), "b", []holdfast.Token{token})
				done <- err
			}()
		}
		close(begin)
		for range waiting {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if held := holders(t, s, "x"); len(held) != 1 {
			t.Fatalf("x is held by %+v, want b", held)
		}
		unlock(t, s, "b", token)
	}
}

// One client of an owner is waiting, and a second client sends the same request. Redis grants the
// waiting request before the second client's script runs. The second client gets its grant from
// that script, so it must give up its share of the waiter's grant.
func TestClientAnsweredDirectlyDoesNotKeepGrantOfWaiter(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	held := lock(t, s, "holder", "x", time.Minute)
	waiting := startWaiting(t, s, "b", "x")
	asking := s.waiters.attach(request{"b", "x\x00x"}) // as lockWaiting does before it sends the script
	unlock(t, s, "holder", held)
	wantGrant(t, "the client that has waited", waiting)
	token := lock(t, s, "b", "x", time.Minute) // the reply to the second client's script
	if !s.waiters.detach(asking) {
		t.Fatal("the waiter has no grant")
	}
	s.waiters.revokeInBackground(asking)
	for range 2 {
		if held := holders(t, s, "x"); len(held) != 1 {
			t.Fatalf("x is held by %+v, want b", held)
		}
		if _, err := s.Revoke(t.Context(), "b", []holdfast.Token{token}); err != nil {
			t.Fatal(err)
		}
	}
	redistest.Eventually(t, "x is free", func() bool { return len(holders(t, s, "x")) == 0 })
}

// A shared hold was delivered in two responses, and then an upgrade of the hold is revoked. Redis
// must still count both responses.
func TestAnswersCountAfterRevokedUpgrade(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	var shared []holdfast.Token
	for range 2 {
		grant, err := s.Lock(t.Context(), sharing("b"))
		if err != nil {
			t.Fatal(err)
		}
		shared = grant.Tokens
	}
	upgrade := lock(t, s, "b", "x", time.Minute)
	for _, tokens := range [][]holdfast.Token{{upgrade}, shared, shared} {
		if held := holders(t, s, "x"); len(held) != 1 {
			t.Fatalf("x is held by %+v, want b", held)
		}
		if left, err := s.Revoke(t.Context(), "b", tokens); err != nil || left == storeapi.RevokeUnknown {
			t.Errorf("revoke %v: got %v, %v, want a known outcome", tokens, left, err)
		}
	}
	if held := holders(t, s, "x"); len(held) > 0 {
		t.Errorf("all answers were given up, and x is held by %+v", held)
	}
}
