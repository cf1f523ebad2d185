package redisstore

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// A withdrawal may arrive at another server than its request.
func TestAnnouncementReachesAllOtherServers(t *testing.T) {
	t.Parallel()
	url := redistest.Start(t).URL()
	here, knowing, another := openOver(t, url), openOver(t, url), openOver(t, url)
	for _, s := range []*Store{here, knowing, another} {
		s.OnAnnouncement(func(_ context.Context, message []byte) bool {
			if s == here || string(message) != "some text" {
				t.Errorf("heard %q", message)
			}
			return s == knowing
		})
	}
	redistest.Eventually(t, "the others have subscribed", func() bool { return here.Announce(t.Context(), []byte("some text")) })
	knowing.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second) // Redis may still count the closed connection
	defer cancel()
	if here.Announce(ctx, []byte("some text")) {
		t.Error("Announce returned true, although no other server knows the message")
	}
}

// An owner may send the same request twice before the first response arrives. The hold must remain
// if one response is lost, and must end if both are.
func TestGrantOfTwoAnswersIsRevokedWhenBothAreLost(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	held := lock(t, s, "holder", "x", time.Minute)
	first, second := startWaiting(t, s, "b", "x"), startWaiting(t, s, "b", "x")
	redistest.Eventually(t, "both wait", func() bool {
		s.waiters.mu.Lock()
		defer s.waiters.mu.Unlock()
		for _, w := range s.waiters.byTicket {
			return w.requests == 2
		}
		return false
	})
	unlock(t, s, "holder", held)
	wantGrant(t, "first", first)
	wantGrant(t, "second", second)
	state, err := s.Get(t.Context(), "x")
	if err != nil || len(state.Holders) != 1 {
		t.Fatalf("%+v, %v", state, err)
	}
	for _, want := range []bool{true, false} {
		if _, err := s.Revoke(t.Context(), "b", []holdfast.Token{{Key: "x", Version: state.Holders[0].Version}}); err != nil {
			t.Fatal(err)
		}
		if held, err := s.Check(t.Context(), []string{"x"}); err != nil || held != want {
			t.Errorf("held: %v, %v; want %v", held, err, want)
		}
	}
}

// The owner has sent the same request to two servers. The hold must end when both clients have
// given up the grant, and not earlier. It does not matter whether they give up before or after
// their responses.
func TestGrantOfTwoServersEndsWhenBothAreGivenUp(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		wait   time.Duration // of both requests
		before bool          // the owner has had a hold on the key before
	}{
		"after a wait":                  {wait: time.Minute},
		"after a wait, with older hold": {wait: time.Minute, before: true},
		"at once":                       {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t)
			servers := []*Store{openOver(t, server.URL()), openOver(t, server.URL())}
			other := servers[0]
			req := holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x", "y"), Exp: time.Hour, Wait: test.wait}
			var older holdfast.Token
			if test.before {
				older = lock(t, other, "b", "y", time.Hour)
			}
			blocking := holdfast.Token{}
			if test.wait > 0 {
				blocking = lock(t, other, "holder", "x", time.Minute)
			}
			grants := make([]chan holdfast.Grant, len(servers))
			for i, s := range servers {
				grants[i] = make(chan holdfast.Grant, 1)
				reply := func() {
					grant, err := s.Lock(t.Context(), req)
					if err != nil {
						t.Error(err)
					}
					grants[i] <- grant
				}
				if test.wait == 0 {
					reply()
					continue
				}
				go reply()
				redistest.Eventually(t, "the request waits", func() bool { return s.hasPosition("b") })
			}
			if test.wait > 0 {
				unlock(t, other, "holder", blocking)
			}
			all := []holdfast.Grant{<-grants[0], <-grants[1]}
			for i, s := range servers {
				if held := holders(t, other, "x"); len(held) != 1 {
					t.Fatalf("after %d clients gave up their grant, x is held by %+v, want b", i, held)
				}
				if left, err := s.Revoke(t.Context(), "b", all[i].Tokens); err != nil || left == storeapi.RevokeUnknown {
					t.Errorf("revoke: got %v, %v", left, err)
				}
			}
			if held := holders(t, other, "x"); len(held) > 0 {
				t.Errorf("both clients gave up their grant, but x is held by %+v", held)
			}
			if held := holders(t, other, "y"); test.before != (len(held) == 1 && held[0].Version == older.Version) {
				t.Errorf("y is held by %+v, want the hold from before: %v", held, test.before)
			}
		})
	}
}

// Two servers wait for the same grant. The first server claims it, and the client of the second
// server disconnects before its response. If the first server then revokes the grant, the hold must
// end.
func TestGrantEndsWhenOneServerRevokesAndTheOtherLeaves(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, second := bare(t, server, "here"), bare(t, server, "there")
	for name, test := range map[string]struct {
		other     *Store
		leaves    string // why
		want      int    // holders
		otherLast bool
	}{
		"the other leaves last":    {other: second, leaves: "gone", otherLast: true},
		"the other has the answer": {other: second, leaves: "over", otherLast: true, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			held := lock(t, s, "a", "k", time.Minute)
			position := s.enqueue(t, "b", "k", "1")
			test.other.enqueue(t, "b", "k", "2")
			unlock(t, s, "a", held)
			leave := func() { must(t, test.other, test.other.scripts.leave, position, "there", "2", test.leaves) }
			if !test.otherLast {
				leave()
			}
			reply := must(t, s, s.scripts.leave, position, "here", "1", "over")
			if status(reply) != statusGranted {
				t.Fatalf("got %v, want the grant", reply)
			}
			if args := revocation("b", "x\x00k", reply); args != nil && args[3] != uncounted {
				if _, err := s.revoke(args); err != nil {
					t.Fatal(err)
				}
			}
			if test.otherLast {
				leave()
			}
			if held := holders(t, s, "k"); len(held) != test.want {
				t.Errorf("k is held by %+v, want %d holders", held, test.want)
			}
			must(t, s, s.scripts.force, "k", "", "0", "", "", "0")
		})
	}
}

// An owner requests an upgrade twice, and gives up both grants. Redis does not count the responses
// that deliver an upgraded hold, so the server cannot know whether a hold remains.
func TestRevocationOfRepeatedUpgradeIsUncertain(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	if _, err := s.Lock(t.Context(), sharing("b")); err != nil {
		t.Fatal(err)
	}
	token := lock(t, s, "b", "x", time.Minute)
	if again := lock(t, s, "b", "x", time.Minute); again != token {
		t.Fatalf("asked again: got %v, want %v", again, token)
	}
	for range 2 {
		if left, err := s.Revoke(t.Context(), "b", []holdfast.Token{token}); left != storeapi.RevokeUnknown || err != nil {
			t.Errorf("revoke: got %v, %v, want RevokeUnknown", left, err)
		}
	}
}
