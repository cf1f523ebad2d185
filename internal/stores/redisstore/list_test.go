package redisstore

import (
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// A listing moves all young holds to the set of old ones. If it does not save them, an unrelated
// hold stays in that set with its first deadline.
func TestListingOfBusyOwnerEndsNoRenewedHold(t *testing.T) {
	t.Parallel()
	const waiters = 1001 // one more than MANY in show.lua
	server := redistest.Start(t)
	setClock(server, 1000)
	s := withoutBackground(t, server, newScripts(settableClock), "here")
	lock(t, s, "first", "gate", time.Hour)
	for i := range waiters {
		ticket := strconv.Itoa(i)
		reply, err := runLock(s, []string{"busy", "60000", "", "here " + ticket + " 60000", "", "x", "gate", "x", "file/" + ticket})
		if status(reply) != statusWaiting {
			t.Fatalf("request %d: got %v, %v, want it to wait", i, reply, err)
		}
	}
	token := lock(t, s, "first", "unrelated", 2*time.Second)
	if page, err := s.List(t.Context(), holdfast.ListRequest{UID: "busy", Limit: 5}); err != nil || len(page.Locks) != 5 {
		t.Fatalf("the listing returned %d keys and %v, want 5 keys", len(page.Locks), err)
	}
	if _, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "first", Tokens: []holdfast.Token{token}, Exp: time.Minute}); err != nil {
		t.Fatal(err)
	}
	setClock(server, 1003)
	must(t, s, s.scripts.tick, s.id, "60000", "1", "0", "0", "200", "0")
	wantHeld(t, s, "unrelated")
}
