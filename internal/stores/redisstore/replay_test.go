package redisstore

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// twoServers is two servers that reach one Redis through a proxy.
type twoServers struct {
	t       *testing.T
	primary *redistest.Server
	proxy   *redistest.Proxy
	a, b    *Store
}

func startTwoServers(t *testing.T) *twoServers {
	t.Helper()
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, primary)
	d := &twoServers{t: t, primary: primary, proxy: proxy, a: openOver(t, proxy.URL()), b: openOver(t, proxy.URL())}
	d.awaitService()
	return d
}

// failOver leads both servers to another Redis, and returns when they grant locks again.
func (d *twoServers) failOver(to *redistest.Server) {
	d.t.Helper()
	d.proxy.To(to)
	d.proxy.Cut()
	d.primary = to
	d.awaitService()
}

func (d *twoServers) awaitService() {
	d.t.Helper()
	for _, s := range []*Store{d.a, d.b} {
		redistest.Eventually(d.t, "the server answers", func() bool {
			_, err := s.Check(d.t.Context(), []string{"any"})
			return err == nil
		})
	}
}

// awaitHeartbeat returns when s has begun and finished a heartbeat.
func awaitHeartbeat(t *testing.T, s *Store) {
	t.Helper()
	for range 2 { // the second heartbeat shows that the work of the first one is done
		since := s.micros(time.Now())
		redistest.Eventually(t, "a heartbeat", func() bool {
			s.changes.mu.Lock()
			defer s.changes.mu.Unlock()
			beats := s.changes.heartbeats
			return len(beats) > 0 && beats[len(beats)-1].sent > since
		})
	}
}

// mustUpdate applies an update to a hold of the owner "first".
func mustUpdate(t *testing.T, s *Store, u storeapi.Update) {
	t.Helper()
	u.UID = "first"
	if done, err := servicetest.Update(t.Context(), s, []storeapi.Update{u}); err != nil || !done {
		t.Fatalf("update %+v: got %v, %v, want it done", u, done, err)
	}
}

func onlyHolder(t *testing.T, s *Store, key string) holdfast.Holder {
	t.Helper()
	all := holders(t, s, key)
	if len(all) != 1 {
		t.Fatalf("%s is held by %+v, want one owner", key, all)
	}
	return all[0]
}

// replayer is a server without heartbeats whose replay the test sends step by step.
type replayer struct {
	*Store
	t    *testing.T
	name string // of the term
}

// newReplayer returns a server that has reached Redis after a failover, and has begun its replay.
func newReplayer(t *testing.T, server *redistest.Server, id string) *replayer {
	t.Helper()
	r := &replayer{Store: withoutBackground(t, server, defaultScripts(), id), t: t}
	if err := r.advanceLease(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.name, r.restoration.next = r.lease.script, r.newTerm("the previous term")
	r.step("first")
	return r
}

func (r *replayer) step(step string, changes ...change) termState {
	r.t.Helper()
	for i := range changes {
		if changes[i].repliedAt >= 0 { // a negative time makes a change older than the replayer
			changes[i].repliedAt = r.micros(time.Now())
		}
	}
	state, err := r.runTerm(r.t.Context(), r.name, step, changes)
	if err != nil {
		r.t.Fatal(err)
	}
	return state
}

// skipWaiting makes it look as if the term had begun long ago, and all servers had been silent since.
func skipWaiting(server *redistest.Server) {
	server.Do("HSET", "{holdfast}:term", "began", "1", "earliest", "1")
}

// pauseOfTerm returns how long the current term had to stay closed after the last replay step.
func pauseOfTerm(t *testing.T, server *redistest.Server) time.Duration {
	t.Helper()
	read := func(field string) int64 {
		micros, err := strconv.ParseInt(server.Do("HGET", "{holdfast}:term", field), 10, 64)
		if err != nil {
			t.Fatalf("field %s of the term: %v", field, err)
		}
		return micros
	}
	return time.Duration(read("earliest")-read("began")) * time.Microsecond
}

// replayed returns a change of the hold of the owner "first" on a key, with the version 10.
func replayed(kind changeKind, key string, hold holdfast.Hold) change {
	hold.Key, hold.UID, hold.Version = key, "first", 10
	return change{kind: kind, hold: hold}
}

func replayedUpdate(key string, u update, hold holdfast.Hold) change {
	c := replayed(updated, key, hold)
	c.update = &u
	return c
}

// inEveryOrder replays the changes in every order, each order on its own key, and calls check with
// the hold that results.
func inEveryOrder(t *testing.T, changes []change, check func(holdfast.Holder) error) {
	t.Helper()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	var keys []string
	var permute func(order []int)
	permute = func(order []int) {
		if len(order) < len(changes) {
			for i := range changes {
				if !slices.Contains(order, i) {
					permute(append(slices.Clone(order), i))
				}
			}
			return
		}
		key := fmt.Sprint("order ", order)
		keys = append(keys, key)
		for _, i := range order {
			c := changes[i]
			c.hold.Key = key
			r.step("more", c)
		}
	}
	permute(nil)
	skipWaiting(server)
	if state := r.step("last").state; state != "open" {
		t.Fatalf("the term is %s, want open", state)
	}
	for _, key := range keys {
		if err := check(onlyHolder(t, r.Store, key)); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// A writer requests its key again as a reader. The hold stays exclusive, even after a failover.
func TestExclusiveHoldStaysExclusiveAfterFailover(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	replica := staleReplica(t, d.primary)
	lock(t, d.a, "writer", "k", time.Minute)
	lockShared(t, d.a, "writer", "k")
	d.failOver(replica)
	_, err := d.b.Lock(t.Context(), holdfast.LockRequest{UID: "reader", Keys: []holdfast.Ask{{Key: "k", Mode: holdfast.Shared}}})
	if holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Errorf("a reader got %v, want locked", err)
	}
}

// An upgrade never shortens a TTL, and neither does its replay.
func TestUpgradeWithAShorterTTLKeepsItsDeadlineAfterFailover(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	request := func(s *Store, exp time.Duration, keys ...holdfast.Ask) {
		t.Helper()
		if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "first", Keys: keys, Exp: exp}); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	request(d.a, time.Hour, holdfast.Ask{Key: "replicated", Mode: holdfast.Shared})
	replica := staleReplica(t, d.primary)
	request(d.a, 2*time.Hour, holdfast.Ask{Key: "lost", Mode: holdfast.Shared})
	request(d.b, 10*time.Minute, holdfast.Keys("replicated", "lost", "new")...)
	d.failOver(replica)
	for key, ttl := range map[string]time.Duration{"replicated": time.Hour, "lost": 2 * time.Hour, "new": 10 * time.Minute} {
		h := onlyHolder(t, d.a, key)
		if least := ttl - time.Since(began) - 100*time.Millisecond; h.Mode != holdfast.Exclusive || h.Exp < least || h.Exp > ttl {
			t.Errorf("%s: got %+v, want an exclusive hold with a TTL from %v to %v", key, h, least, ttl)
		}
	}
}

func TestRepeatedRequestKeepsModeLimitAndNote(t *testing.T) {
	t.Parallel()
	for _, grant := range []holdfast.Hold{
		{Mode: holdfast.Exclusive, Exp: time.Minute, Note: "note"},
		{Mode: holdfast.Shared, Limit: 2, Exp: time.Minute, Note: "note"},
	} {
		changes := []change{
			replayed(granted, "", grant),
			replayed(regranted, "", holdfast.Hold{Mode: holdfast.Shared, Limit: 5, Exp: time.Minute}),
		}
		inEveryOrder(t, changes, func(h holdfast.Holder) error {
			if h.Mode != grant.Mode || h.Limit != grant.Limit || h.Note != grant.Note {
				return fmt.Errorf("got %+v, want the mode, limit and note of %+v", h, grant)
			}
			return nil
		})
	}
}

// Two servers change the same values in turn. Whatever the replica lacks, the last value survives.
func TestLastValueSurvivesFailover(t *testing.T) {
	t.Parallel()
	for name, replicatedSteps := range map[string]int{"nothing is lost": 4, "updates are lost": 1, "the grant is lost": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startTwoServers(t)
			// The keys use the servers in opposite orders, so the order of the replays does not matter.
			servers, keys := []*Store{d.a, d.b}, []string{"one", "two"}
			var tokens [2]holdfast.Token
			var replica *redistest.Server
			value := ""
			for step := range 4 {
				if step == replicatedSteps {
					replica = staleReplica(t, d.primary)
				}
				for i, key := range keys {
					s := servers[(step+i)%2]
					if step == 0 {
						tokens[i] = lock(t, s, "first", key, time.Minute)
					} else {
						mustUpdate(t, s, storeapi.Update{Token: tokens[i], Note: value, NewNote: strconv.Itoa(step)})
					}
				}
				if step > 0 {
					value = strconv.Itoa(step)
				}
			}
			if replica == nil {
				replica = staleReplica(t, d.primary)
			}
			d.failOver(replica)
			for _, key := range keys {
				if got := onlyHolder(t, d.a, key).Note; got != value {
					t.Errorf("%s has the value %q, want %q", key, got, value)
				}
			}
		})
	}
}

func TestShortenedTTLSurvivesFailover(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	tokens := []holdfast.Token{lock(t, d.a, "first", "replicated grant", time.Hour)}
	replica := staleReplica(t, d.primary)
	tokens = append(tokens, lock(t, d.a, "first", "lost grant", time.Hour), lock(t, d.a, "first", "extended before", time.Hour))
	if _, err := d.b.Extend(t.Context(), holdfast.ExtendRequest{UID: "first", Tokens: tokens[2:], Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		mustUpdate(t, d.b, storeapi.Update{Token: token, Exp: 2 * time.Minute})
	}
	d.failOver(replica)
	for _, token := range tokens {
		if left := onlyHolder(t, d.a, token.Key).Exp; left > 3*time.Minute || left < time.Minute {
			t.Errorf("%s expires in %v, want about 2m", token.Key, left)
		}
	}
}

func TestNewestUpdateWinsInEveryOrder(t *testing.T) {
	t.Parallel()
	changes := []change{
		replayed(granted, "", holdfast.Hold{Exp: time.Hour, Note: "granted"}),
		replayedUpdate("", update{number: 11, shortens: true}, holdfast.Hold{Exp: time.Second, Note: "older"}),
		replayedUpdate("", update{number: 12}, holdfast.Hold{Exp: 10 * time.Minute}),
		replayedUpdate("", update{number: 13}, holdfast.Hold{Note: "newer"}),
	}
	inEveryOrder(t, changes, func(h holdfast.Holder) error {
		if h.Note != "newer" || h.Exp > 10*time.Minute || h.Exp < 8*time.Minute {
			return fmt.Errorf("got the value %q for %v, want \"newer\" for about 10m", h.Note, h.Exp)
		}
		return nil
	})
}

// An extension through another server may have followed the shortening, so it takes precedence.
func TestShortenedTTLDoesNotUndoExtension(t *testing.T) {
	t.Parallel()
	changes := []change{
		replayed(granted, "", holdfast.Hold{Exp: time.Hour}),
		replayedUpdate("", update{number: 11, shortens: true}, holdfast.Hold{Exp: time.Minute}),
		replayed(extended, "", holdfast.Hold{Exp: 10 * time.Minute}),
	}
	inEveryOrder(t, changes, func(h holdfast.Holder) error {
		if h.Exp < 8*time.Minute {
			return fmt.Errorf("the hold expires in %v, want at least the 10m of the extension", h.Exp)
		}
		return nil
	})
}

// A build before 1.0 replays updates without their numbers, and one of them may be a later renewal.
func TestTTLIsNotShortenedBesideEarlierRelease(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	r.step("more", replayed(granted, "k", holdfast.Hold{Exp: time.Hour}),
		replayedUpdate("k", update{number: 11, shortens: true}, holdfast.Hold{Exp: time.Minute}))
	server.Do("ZADD", "{holdfast}:present", "1", "earlier")
	server.Do("HSET", "{holdfast}:term", "@earlier", "1")
	skipWaiting(server)
	r.step("last")
	if left := onlyHolder(t, r.Store, "k").Exp; left < 50*time.Minute {
		t.Errorf("the hold expires in %v, want about 1h", left)
	}
}

// Once the term is open, an update is applied only to the value that it has replaced.
func TestLateUpdateDoesNotOverwriteNewerValue(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	r.step("more", replayed(granted, "k", holdfast.Hold{Exp: time.Hour, Note: "1"}))
	skipWaiting(server)
	r.step("last")
	for _, c := range []struct {
		replaced, value, want string
		lost                  int64
	}{{"1", "2", "2", 0}, {"1", "3", "2", 1}} {
		lost := r.step("late", replayedUpdate("k", update{number: 11, replaced: c.replaced}, holdfast.Hold{Note: c.value})).lost
		if got := onlyHolder(t, r.Store, "k").Note; got != c.want || lost != c.lost {
			t.Errorf("%s to %s: got the value %q and %d lost, want %q and %d", c.replaced, c.value, got, lost, c.want, c.lost)
		}
	}
}

// An update that waits for the next term runs once, and its client learns that it succeeded.
func TestUpdateDuringFailoverSucceeds(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, err := openStore(t.Context(), Options{URL: server.URL(), Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	token := lock(t, s, "first", "k", time.Minute)
	server.Do("SCRIPT", "FLUSH")
	mustUpdate(t, s, storeapi.Update{Token: token, NewNote: "1"})
}

// The time for which Redis waits counts from the last progress of a replay, not from its beginning.
func TestTermStaysClosedDuringReplay(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	busy, idle := newReplayer(t, server, "busy"), newReplayer(t, server, "idle")
	for name, progress := range map[string]func(){
		"changes": func() { busy.step("more", replayed(granted, "k", holdfast.Hold{Exp: time.Minute})) },
		"waiters": func() { must(t, busy.Store, busy.scripts.waitAgain, busy.name, busy.id, "5000") },
	} {
		skipWaiting(server)
		progress()
		if state := idle.step("last").state; state != "closed" {
			t.Fatalf("the term is %s while a server replays its %s, want closed", state, name)
		}
	}
	skipWaiting(server)
	if state := idle.step("last").state; state != "open" {
		t.Errorf("the term is %s after the replaying server has fallen silent, want open", state)
	}
}

// No server can send a heartbeat while the term is closed, so none may be declared dead when it
// opens. That must hold even if the new primary's clock makes the last heartbeat look recent.
func TestNoServerIsDeclaredDeadWhenTermOpens(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "first")
	server.Do("ZADD", "{holdfast}:servers", "1", "second") // its deadline passed during the pause
	server.Do("SET", "{holdfast}:alive", fmt.Sprint(time.Now().UnixMicro(), " ", time.Hour.Microseconds()))
	skipWaiting(server)
	if state := r.step("last").state; state != "open" {
		t.Fatalf("the term is %s, want open", state)
	}
	must(t, r.Store, r.scripts.tick, r.id, "60000", "0", "0", "0", "200", "0")
	if count := server.Do("ZCARD", "{holdfast}:servers"); count != "1" {
		t.Errorf("%s servers are registered after the first heartbeat of the term, want 1", count)
	}
}

// A second failover interrupts the replay, and promotes the former primary again. That process still
// knows the lease script of its old term, but its data is stale. The server must start a new term,
// because it would replay nothing if it resumed the old one.
func TestTermIsNotResumedAfterInterruptedReplay(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "server")
	readTerm := func() string {
		if err := r.advanceLease(t.Context()); err != nil {
			t.Fatal(err)
		}
		return r.lease.script
	}
	staleLease := server.Do("GET", "{holdfast}:lease")
	if _, err := r.evalNewLease(t.Context(), r.name, "0"); err != nil { // the first failover
		t.Fatal(err)
	}
	if readTerm() == r.name {
		t.Fatal("the server has not noticed the first failover")
	}
	server.Do("SET", "{holdfast}:lease", staleLease) // the second failover
	if readTerm() == r.name {
		t.Error("the server has resumed the term from before both failovers, want a new term")
	}
}

// All servers wait for a replay, so a replay that was interrupted must not start over.
func TestInterruptedReplayContinues(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	for i := range 2 * replayBatch {
		r.recordChanges(time.Now(), replayed(granted, fmt.Sprint("k", i), holdfast.Hold{Exp: time.Minute}))
	}
	obstacle := fmt.Sprint("{holdfast}:k:k", replayBatch)
	server.Do("HSET", obstacle, "wrong", "type")
	if done, err := r.replayChanges(t.Context(), r.name); done || err == nil {
		t.Fatalf("got %v, %v, want an error in the second batch", done, err)
	}
	server.Do("DEL", obstacle, "{holdfast}:k:k0")
	if done, err := r.replayChanges(t.Context(), r.name); !done || err != nil {
		t.Fatalf("got %v, %v, want the replay to finish", done, err)
	}
	if first, second := server.Do("EXISTS", "{holdfast}:k:k0"), server.Do("EXISTS", obstacle); first != "0" || second != "1" {
		t.Errorf("the second attempt sent the first batch %s times and the second %s times, want 0 and 1", first, second)
	}
}

// The replica may lack the first heartbeat of a server, so every failover begins with a pause that
// is longer than the time between two heartbeats.
func TestFailoverWaitsForUnknownServers(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	awaitHeartbeat(t, d.a)
	replica := staleReplica(t, d.primary)
	began := time.Now()
	d.failOver(replica)
	if pause := time.Since(began); pause < heartbeatPeriod*3/2 {
		t.Errorf("Redis was in service again after %v, want a pause of at least %v", pause, heartbeatPeriod*3/2)
	}
}

// A server that starts while Redis is down, and then finds it empty, waits for other servers.
func TestServerThatStartsDuringOutageWaits(t *testing.T) {
	t.Parallel()
	server := redistest.New(t)
	s := openOver(t, server.URL())
	server.Start()
	lockEventually(t, s, "first", "k")
	if pause := pauseOfTerm(t, server); pause < heartbeatPeriod*3/2 {
		t.Errorf("the term began with a pause of %v, want at least %v", pause, heartbeatPeriod*3/2)
	}
}

func TestStoppedServerIsNotAwaited(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	present := func() bool { return server.Do("ZCARD", "{holdfast}:present") != "0" }
	redistest.Eventually(t, "Redis has a heartbeat", present)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	redistest.Eventually(t, "Redis has no heartbeat", func() bool { return !present() })
}

// One server has granted a lock and has been idle since. The other one has released the lock, and
// has forgotten that.
func TestReleasedLockDoesNotReturnAfterEmptyRestart(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	unlock(t, d.b, "first", lock(t, d.a, "first", "released", time.Hour))
	d.b.changes.mu.Lock()
	d.b.changes.current = nil
	d.b.changes.mu.Unlock()
	// The heartbeats of a server that has been idle for two minutes.
	d.a.changes.expire(heartbeat{sent: d.a.micros(time.Now().Add(time.Minute)), clock: 1})
	d.a.changes.expire(heartbeat{sent: d.a.micros(time.Now().Add(2 * time.Minute)), clock: 1})
	d.failOver(redistest.Start(t))
	if left := holders(t, d.a, "released"); len(left) > 0 {
		t.Errorf("the key is held by %+v, want it free", left)
	}
}

func TestFlushedLockDoesNotReturnAfterEmptyRestart(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	awaitHeartbeat(t, d.a)
	lock(t, d.a, "first", "flushed at a", time.Hour)
	lock(t, d.b, "first", "flushed at b", time.Hour)
	d.primary.Do("FLUSHALL")
	lock(t, d.a, "first", "later", time.Hour)
	awaitHeartbeat(t, d.a)
	awaitHeartbeat(t, d.b)
	d.failOver(redistest.Start(t))
	for key, want := range map[string]int{"flushed at a": 0, "flushed at b": 0, "later": 1} {
		if got := holders(t, d.a, key); len(got) != want {
			t.Errorf("%q is held by %+v, want %d owners", key, got, want)
		}
	}
}

// The versions are ahead of the clock, and the replica lacks a transaction whose hold has ended.
func TestVersionOfTransactionIsNotGrantedAgain(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	d.primary.Do("SET", "{holdfast}:last", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()))
	replica := staleReplica(t, d.primary)
	taken, err := d.a.Transact(t.Context(), storeapi.Transaction{
		Owner: "first", Changes: []storeapi.Update{{Token: holdfast.Token{Key: "k"}, Exp: time.Minute}},
	})
	if err != nil || !taken.Done {
		t.Fatalf("got %+v, %v, want the key", taken, err)
	}
	unlock(t, d.a, "first", taken.Tokens[0])
	d.failOver(replica)
	if next := lock(t, d.b, "second", "k", time.Minute); next.Version <= taken.Tokens[0].Version {
		t.Errorf("the next owner has version %d, want more than %d", next.Version, taken.Tokens[0].Version)
	}
}

// A build before 1.0 opens the term as soon as every member of `present` has finished its replay.
func TestEarlierReleaseHasToObserveThePause(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	if present := server.Do("ZRANGE", "{holdfast}:present", "0", "-1"); present != "here\npause" {
		t.Errorf("Redis waits for %q, want this server and the placeholder", present)
	}
	skipWaiting(server)
	r.step("last")
	if present := server.Do("ZRANGE", "{holdfast}:present", "0", "-1"); present != "here" {
		t.Errorf("the open term has the servers %q, want only this one", present)
	}
}

// FLUSHALL is not a failover, even if a call notices it before the next heartbeat.
func TestFlushAllDoesNotEndTheTerm(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := withoutBackground(t, server, defaultScripts(), "here")
	if err := s.advanceLease(t.Context()); err != nil {
		t.Fatal(err)
	}
	server.Do("FLUSHALL")
	if isCurrent, err := s.confirmTerm(t.Context(), s.conn.Client(), s.newTerm(s.lease.script)); !isCurrent || err != nil {
		t.Errorf("confirmTerm returned %v, %v, want the term to continue", isCurrent, err)
	}
}

// After SCRIPT FLUSH, Redis has all its data, so there is no reason for the pause of a failover.
func TestScriptFlushCausesNoPause(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	lockEventually(t, s, "first", "before")
	server.Do("SCRIPT", "FLUSH")
	lockEventually(t, s, "first", "after")
	if pause := pauseOfTerm(t, server); pause > 0 {
		t.Errorf("the term began with a pause of %v, want none", pause.Round(time.Millisecond))
	}
}
