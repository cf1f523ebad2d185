package browser

import (
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/feed"
	"holdfast/internal/test/needs"
)

// problemEvents is the expression for the failures and expiries in Recent events, newest first.
const problemEvents = `[...document.querySelectorAll("#latest :is([data-type=failed], [data-type=expired])")]
	.map((type) => type.textContent + " " + type.parentElement.querySelector(".key").textContent).join()`

// failAndExpire records a failed run and then an expiry. It needs no running server.
func (s *testServer) failAndExpire() {
	s.t.Helper()
	s.holdWithNote(runUID("web-2"), "failed with status 3", "billing/1")()
	for _, request := range []holdfast.LockRequest{
		{UID: "crashed", Keys: holdfast.Keys("deploy"), Exp: 10 * time.Millisecond},
		{UID: "next", Keys: holdfast.Keys("deploy"), Exp: time.Hour, Wait: time.Minute},
	} {
		if grant, err := s.store.Lock(s.t.Context(), request); err != nil || len(grant.Tokens) != 1 {
			s.t.Fatalf("lock as %s: got %v, %v", request.UID, grant, err)
		}
	}
}

func TestRecentEventsKeepsFailuresAndExpiriesFromALongBacklog(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	p := s.browse(desktop).waitLive()
	s.hold("web-1", "busy")
	p.wantShown("latest", "busy") // the page has an event to resume from

	s.down()
	s.failAndExpire()
	s.record("order/", 400)
	for i := range 10 { // a done marker expires after every successful run
		for _, exp := range []time.Duration{time.Millisecond, time.Hour} {
			request := holdfast.LockRequest{UID: fmt.Sprint("run-", exp), Keys: holdfast.Keys(fmt.Sprintf("sync/%d/done", i)), Exp: exp, Wait: time.Minute}
			if grant, err := s.store.Lock(t.Context(), request); err != nil || len(grant.Tokens) != 1 {
				t.Fatalf("lock as %s: got %v, %v", request.UID, grant, err)
			}
		}
	}
	for i := range 20 { // each request is queued, and gives up
		request := holdfast.LockRequest{UID: fmt.Sprint("impatient-", i), Keys: holdfast.Keys("busy"), Exp: time.Hour, Wait: time.Millisecond}
		if grant, _ := s.store.Lock(t.Context(), request); len(grant.Tokens) > 0 {
			t.Fatalf("got %v for a key that is held, want no grant", grant)
		}
	}
	s.up()
	p.wantShown("latest", "impatient-19")
	p.wantText(problemEvents, "expired deploy,failed billing/1")
}

func TestRecentEventsKeepsFailuresAndExpiriesFromBeforeAGap(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	p := s.browse(desktop).waitLive()
	s.failAndExpire()
	p.wantText(problemEvents, "expired deploy,failed billing/1")

	s.down()
	s.record("order/", feed.Capacity)
	s.hold("web-1", "newest")
	s.up()
	p.wantShown("latest", "newest")
	s.hold("web-1", "live")
	p.wantShown("latest", "live")
	p.wantText(problemEvents, "expired deploy,failed billing/1")
}

func TestRecentEventsShowsTheDateOfAnotherDay(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.failAndExpire()
	p := s.browse(desktop).waitLive()
	p.wantText(problemEvents, "expired deploy,failed billing/1")
	p.advanceClock(48 * time.Hour)
	p.want(`[...document.querySelectorAll("#latest time")].every((time) => /^`+datedTime+`$/.test(time.textContent))`, "true")
	p.want(`[...document.querySelectorAll("#latest time")].every((time) => time.scrollWidth <= time.clientWidth + 8)`, "true") // 8 is the gap
}
