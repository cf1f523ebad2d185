package redisstore

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// Owner "first" shared a key and upgraded its hold. Later, "second" shared the key, so the hold of
// "first" had ended. The shared hold from before the upgrade must not survive the replay.
func TestReplayedUpgradeThatHasEndedRemovesTheSharedHold(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	grant := func(uid string, mode holdfast.Mode, version uint64) change {
		return change{kind: granted, hold: holdfast.Hold{Key: "k", UID: uid, Mode: mode, Version: version, Exp: time.Hour}}
	}
	r.step("more", grant("first", holdfast.Shared, 10), grant("second", holdfast.Shared, 12), grant("first", holdfast.Exclusive, 11))
	skipWaiting(server)
	r.step("last")
	if h := onlyHolder(t, r.Store, "k"); h.UID != "second" {
		t.Errorf("k is held by %+v, want second", h)
	}
}

// An update whose number is not above the primary's counter is already in Redis, and may have been
// replaced there.
func TestReplayIgnoresUpdateThatRedisHas(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	token := lock(t, withoutBackground(t, server, defaultScripts(), "before"), "first", "k", time.Hour)
	r := newReplayer(t, server, "here")
	r.step("more", change{
		kind:   updated,
		hold:   holdfast.Hold{Key: "k", UID: "first", Version: token.Version, Exp: time.Minute, Note: "outdated"},
		update: &update{number: token.Version, shortens: true},
	})
	skipWaiting(server)
	r.step("last")
	if h := onlyHolder(t, r.Store, "k"); h.Note != "" || h.Exp < 50*time.Minute {
		t.Errorf("got the value %q for %v, want no value for about 1h", h.Note, h.Exp)
	}
}

// A late update of a hold that Redis lacks is lost, unless the hold is known to have ended.
func TestLateUpdateOfMissingHoldIsLost(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	r.step("more", replayed(ended, "ended", holdfast.Hold{}))
	skipWaiting(server)
	r.step("last")
	for key, want := range map[string]int64{"ended": 0, "missing": 1} {
		if lost := r.step("late", replayedUpdate(key, update{number: 11}, holdfast.Hold{Note: "value"})).lost; lost != want {
			t.Errorf("%s: %d changes are lost, want %d", key, lost, want)
		}
	}
}

// The owner may have renewed the hold since the term opened, so a late reply shortens nothing, and
// its client learns that the outcome is unknown.
func TestLateShorteningIsNotApplied(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	r.step("more", replayed(granted, "k", holdfast.Hold{Exp: time.Hour}))
	skipWaiting(server)
	r.step("last")
	lost := r.step("late", replayedUpdate("k", update{number: 11, shortens: true}, holdfast.Hold{Exp: time.Minute})).lost
	if left := onlyHolder(t, r.Store, "k").Exp; lost != 1 || left < 50*time.Minute {
		t.Errorf("%d changes are lost, and the hold expires in %v; want 1 and about 1h", lost, left)
	}
}

// A grant was replayed into a term that a second failover interrupted. A server that misses the next
// pause then replays a repeated request for that hold, which has restarted its TTL.
func TestLateServerRenewsHoldFromInterruptedReplay(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	first := newReplayer(t, server, "punctual")
	first.step("more", replayed(granted, "k", holdfast.Hold{Exp: time.Minute}))
	if _, err := first.evalNewLease(t.Context(), first.name, "0"); err != nil { // the second failover
		t.Fatal(err)
	}
	second := newReplayer(t, server, "punctual")
	skipWaiting(server)
	second.step("last")
	late := newReplayer(t, server, "late")
	state := late.step("more", replayed(regranted, "k", holdfast.Hold{Exp: time.Hour}))
	if left := onlyHolder(t, late.Store, "k").Exp; state.state != "open" || left < 50*time.Minute {
		t.Errorf("the term is %s, and the hold expires in %v; want open and about 1h", state.state, left)
	}
}

// One call shortens only a batch of holds, and the term stays closed until all are done.
func TestTermOpensInSeveralBatches(t *testing.T) {
	t.Parallel()
	const holds = 2*500 + 1 // see SHORTEN_BATCH in term.lua
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	var changes []change
	for i := range holds {
		key := fmt.Sprint("k", i)
		changes = append(changes, replayed(granted, key, holdfast.Hold{Exp: time.Hour}),
			replayedUpdate(key, update{number: 11, shortens: true}, holdfast.Hold{Exp: 10 * time.Minute}))
	}
	for batch := range slices.Chunk(changes, replayBatch) {
		r.step("more", batch...)
	}
	skipWaiting(server)
	states := []string{r.step("last").state, r.step("last").state, r.step("last").state}
	if want := []string{"closed", "closed", "open"}; !slices.Equal(states, want) {
		t.Errorf("the term is %v after each call, want %v", states, want)
	}
	inMinutes := func(n time.Duration) string { return strconv.FormatInt(time.Now().Add(n*time.Minute).UnixMicro(), 10) }
	if got := server.Do("ZCOUNT", "{holdfast}:young", inMinutes(5), inMinutes(11)); got != strconv.Itoa(holds) {
		t.Errorf("%s holds expire in about 10m, want %d", got, holds)
	}
	if left := server.Do("KEYS", "{holdfast}:term:*"); left != "" {
		t.Errorf("the open term has left the keys %q, want none", left)
	}
}

// The new primary has a grant, but not its claim. The server has delivered that grant, so its replay
// must complete the claim instead of revoking the hold.
func TestReplayKeepsGrantWhoseClaimWasLost(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := withoutBackground(t, server, defaultScripts(), "here")
	held := lock(t, s, "first", "k", time.Hour)
	position := s.enqueueFor(t, "second", "k", "1", time.Hour)
	unlock(t, s, "first", held)
	version := onlyHolder(t, s, "k").Version

	r := newReplayer(t, server, "here")
	r.recordChanges(time.Now(), change{kind: granted, hold: holdfast.Hold{Key: "k", UID: "second", Version: version, Exp: time.Hour}})
	if err := r.waiters.restore(t.Context(), r.name); err != nil {
		t.Fatal(err)
	}
	if h := onlyHolder(t, s, "k"); h.UID != "second" || h.Version != version {
		t.Errorf("k is held by %+v, want second with version %d", h, version)
	}
	if left := server.Do("EXISTS", "{holdfast}:w:"+position, "{holdfast}:s:here"); left != "0" {
		t.Errorf("%s keys of the waiter are left, want 0", left)
	}
}

// A client waits at two servers, and the new primary knows of only one. The other server must
// register for the same position, so that the request stays queued when the first server leaves.
func TestReplayRegistersSecondServerOfAWaiter(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	known := withoutBackground(t, server, defaultScripts(), "known")
	lock(t, known, "first", "k", time.Hour)
	position := known.enqueue(t, "second", "k", "1")
	asked := server.Do("HGET", "{holdfast}:w:"+position, "asked")

	r := newReplayer(t, server, "unknown")
	must(t, r.Store, r.scripts.waitAgain, r.name, r.id, "60000", position, "7", "second", asked, "60000", "", "0", "")
	if reply := must(t, known, known.scripts.leave, position, known.id, "1", "gone"); status(reply) != "stays" {
		t.Errorf("the first server left with %v, want the request to stay", reply)
	}
	if !isQueued(t, known, "second", "k") {
		t.Error("the request has left the queue, want it to wait at the second server")
	}
}
