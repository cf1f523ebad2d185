package withdrawal

import (
	"context"
	"testing"

	"holdfast/internal/locks/storeapi"
)

// servers pass messages on to each other.
type servers struct {
	answers []func(ctx context.Context, message []byte) bool
}

// link is the connection of one server to all others.
type link struct {
	storeapi.Store // the other calls
	*servers
	own int
}

func (l *link) OnAnnouncement(answer func(ctx context.Context, message []byte) bool) bool {
	l.own = len(l.answers)
	l.answers = append(l.answers, answer)
	return true
}

func (l *link) Announce(ctx context.Context, message []byte) bool {
	heard := false
	for i, answer := range l.answers {
		heard = i != l.own && answer(ctx, message) || heard
	}
	return heard
}

// A client that gets no response resends its request to another server. The withdrawal succeeds
// only if neither attempt can have left a hold.
func TestRequestThatWasSentToTwoServersIsWithdrawn(t *testing.T) {
	for name, test := range map[string]struct {
		first     error // of the first attempt; nil if it was granted
		left      []storeapi.RevokeResult
		withdrawn bool
	}{
		"granted twice":      {nil, []storeapi.RevokeResult{storeapi.StillHeld, storeapi.Revoked}, true},
		"refused at first":   {errLocked, []storeapi.RevokeResult{storeapi.Revoked}, true},
		"unknown at first":   {errUnknown, []storeapi.RevokeResult{storeapi.StillHeld}, false},
		"a change of leader": {nil, []storeapi.RevokeResult{storeapi.RevokeUnknown, storeapi.StillHeld}, false},
	} {
		for asked := range 3 { // a proxy may send the withdrawal to any server
			t.Run(name, func(t *testing.T) {
				revoked := revocations{left: test.left}
				var all servers
				var registries []*Registry
				var everywhere []*Broadcaster
				for range 3 {
					r := New(revoked.revoke)
					registries = append(registries, r)
					everywhere = append(everywhere, NewBroadcaster(r, &link{servers: &all}))
				}
				_, first := begin(t, registries[0], request, "a")
				if test.first == nil {
					first.End(tokensOf("a", 1), nil)
				} else {
					first.End(nil, test.first)
				}
				_, second := begin(t, registries[1], request, "a")
				second.End(tokensOf("a", 1), nil)
				if withdrawn := everywhere[asked].Withdraw(t.Context(), Withdrawal{UID: request.UID, Request: requestText}); withdrawn != test.withdrawn {
					t.Errorf("server %d: withdrawn: %v", asked, withdrawn)
				}
			})
		}
	}
}
