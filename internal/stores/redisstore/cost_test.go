package redisstore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// crowd is a large number of holds or waiters. A script that needs one of them must not read them
// all, because Redis serves no other client while it runs.
const crowd = 500

// counting returns a store without background goroutines, whose scripts count the calls of one of their functions. work returns
// the count and resets it.
func counting(t *testing.T, function string) (_ *Store, work func() int) {
	t.Helper()
	server := redistest.Start(t)
	found := function == ""
	scripts := newScripts(func(source string) string {
		head := "local function " + function + "\n"
		found = found || strings.Contains(source, head)
		return strings.Replace(source, head, head+" call('INCR', P .. 'work')\n", 1)
	})
	if !found {
		t.Fatalf("no script has a function %s", function)
	}
	return withoutBackground(t, server, scripts, "here"), func() int {
		n, _ := strconv.Atoi(server.Do("GETDEL", "{holdfast}:work"))
		return n
	}
}

// put runs the lock script and checks the status of its reply.
func put(t testing.TB, s *Store, uid, want string, keys ...holdfast.Ask) {
	t.Helper()
	args := lockArgs(&holdfast.LockRequest{UID: uid, Keys: keys, Exp: time.Minute}, "")
	if want == statusWaiting || want == "deadlock" {
		args[3] = "here " + uid + " 1000000000"
	}
	reply, err := runLock(s, args)
	if got := status(reply); err != nil || got != want && (got != "" || want != statusGranted) {
		t.Fatalf("lock of %s: got %v, %v, want status %q", uid, reply, err, want)
	}
}

// A rejection lists a few of the blocking holds. The script must find them without reading all
// holds of the key.
func TestRefusalReadsFewOfManyHolds(t *testing.T) {
	s, work := counting(t, "decodeHold(name, uid, record, from)")
	shared := holdfast.Ask{Key: "k", Mode: holdfast.Shared, Limit: crowd}
	for i := range crowd {
		put(t, s, fmt.Sprint("u", i), statusGranted, shared)
	}
	work()
	for name, call := range map[string]func(){
		"refused":            func() { put(t, s, "other", "locked", shared) },
		"refused, exclusive": func() { put(t, s, "other", "locked", holdfast.Ask{Key: "k"}) },
		"checked": func() {
			if held, err := s.Check(t.Context(), []string{"k"}); !held || err != nil {
				t.Errorf("k is held: got %v, %v, want true", held, err)
			}
		},
	} {
		if call(); work() > crowd/2 {
			t.Errorf("%s: the script read more than half of the holds", name)
		}
	}
}

// Many owners share a key for which a writer waits, and each waits for one of a few other keys: all of them
// are waiting holders. When one of the few keys is released, only its own queue is evaluated.
func TestReleaseEvaluatesOnlyOneQueue(t *testing.T) {
	s, work := counting(t, "grantable(r)")
	const children = crowd / 10
	child := func(i int) string { return fmt.Sprint("child", i%children) }
	for i := range children {
		put(t, s, "before", statusGranted, holdfast.Ask{Key: child(i)})
	}
	for i := range crowd {
		uid := fmt.Sprint("u", i)
		put(t, s, uid, statusGranted, holdfast.Ask{Key: "parent", Mode: holdfast.Shared})
		put(t, s, uid, statusWaiting, holdfast.Ask{Key: child(i)})
	}
	put(t, s, "writer", statusWaiting, holdfast.Ask{Key: "parent"})
	work()
	wantFewEvaluated(t, s, work, child)
}

// One owner waits for many keys. The release of one of them evaluates only the request for that key.
func TestReleaseEvaluatesOneRequestOfAnOwner(t *testing.T) {
	s, work := counting(t, "grantable(r)")
	name := func(i int) string { return fmt.Sprint("item", i) }
	for i := range crowd {
		put(t, s, "before", statusGranted, holdfast.Ask{Key: name(i)})
		put(t, s, "busy", statusWaiting, holdfast.Ask{Key: name(i)})
	}
	work()
	wantFewEvaluated(t, s, work, name)
}

// wantFewEvaluated releases some keys one by one, and checks the number of evaluated requests.
func wantFewEvaluated(t *testing.T, s *Store, work func() int, key func(i int) string) {
	t.Helper()
	for i := range 3 {
		if released, err := s.Force(t.Context(), holdfast.ForceRequest{Key: key(i)}); err != nil || len(released) != 1 {
			t.Fatalf("force: got %v, %v, want one hold", released, err)
		}
		if n := work(); n > crowd/10 {
			t.Errorf("the script evaluated %d requests, want %d at most", n, crowd/10)
		}
	}
}

// The cost of a page does not depend on the number of holds of its owner, and an extension of all holds takes several scripts.
func TestOwnerOfManyHolds(t *testing.T) {
	s, work := counting(t, "less(a, b)")
	const most = 2500 // more than two pieces
	var asks []holdfast.Ask
	for i := range most {
		asks = append(asks, holdfast.Ask{Key: fmt.Sprint("k", i)})
		if len(asks) == holdfast.MaxKeys || i == most-1 {
			put(t, s, "u", statusGranted, asks...)
			asks = nil
		}
	}
	if _, err := s.List(t.Context(), holdfast.ListRequest{}); err != nil { // makes the holds old
		t.Fatal(err)
	}
	work()
	page, err := s.List(t.Context(), holdfast.ListRequest{UID: "u", Limit: 10, After: "k2"})
	if err != nil || len(page.Locks) != 10 || page.Locks[0].Key != "k20" {
		t.Fatalf("list: got %+v, %v, want 10 locks from k20 on", page, err)
	}
	if n := work(); n > most {
		t.Errorf("%d comparisons for a page, want %d at most", n, most)
	}
	began := s.counts.answered.Read().Count()
	extension, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Exp: time.Hour})
	if err != nil || len(extension.Tokens) != most || extension.Exp < 50*time.Minute {
		t.Fatalf("extend: got %d tokens with exp %v, %v, want %d for an hour", len(extension.Tokens), extension.Exp, err, most)
	}
	if pieces := s.counts.answered.Read().Count() - began; pieces != 3 {
		t.Errorf("%d scripts for the extension, want 3", pieces)
	}
}

// A cycle may be longer than the limit of Lua's unpack.
func TestLongCycleIsNamed(t *testing.T) {
	const most = 4100
	s, _ := counting(t, "")
	name := func(i int) string { return fmt.Sprint("k", i) }
	args := []string{""}
	for i := range most {
		args = append(args, "l", fmt.Sprint("u", i), name(i), "600000", "")
		if i%maxBatch == maxBatch-1 || i == most-1 {
			if _, err := s.run(context.Background(), s.scripts.batch, args...); err != nil {
				t.Fatal(err)
			}
			args = args[:1]
		}
	}
	wait := func(i, before int) rueidis.LuaExec {
		return rueidis.LuaExec{Keys: s.keys, Args: []string{fmt.Sprint("u", i), "600000", "", fmt.Sprint("here ", i, " 1000000000"), "", "x", name(before), s.repliesKey, "0 0", "0", "9e15"}}
	}
	var waits []rueidis.LuaExec
	for i := range most - 1 {
		waits = append(waits, wait(i+1, i))
	}
	waits = append(waits, wait(0, most-1))
	var reply []rueidis.RedisMessage
	for some := range slices.Chunk(waits, 100) {
		answers := s.scripts.lock.ExecMulti(t.Context(), s.conn.Client(), some...)
		var err error
		if reply, err = answers[len(some)-1].ToArray(); err != nil {
			t.Fatal(err)
		}
	}
	if status(reply) != "deadlock" || len(reply) != 1+2*most {
		t.Fatalf("got status %q with %d values, want deadlock with %d", status(reply), len(reply), 1+2*most)
	}
}

// A page after very many new locks takes several scripts, since each moves a limited number of holds from young to old.
func TestListAfterManyLocksTakesSeveralScripts(t *testing.T) {
	s, _ := counting(t, "")
	const most = 5000
	args := []string{""}
	for i := range most {
		args = append(args, "l", fmt.Sprint("u", i%2), fmt.Sprint("k", i), "600000", "")
		if i%100 == 99 {
			if _, err := s.run(t.Context(), s.scripts.batch, args...); err != nil {
				t.Fatal(err)
			}
			args = args[:1]
		}
	}
	began := s.counts.answered.Read().Count()
	page, err := s.List(t.Context(), holdfast.ListRequest{UID: "u1", Limit: 10})
	if err != nil || len(page.Locks) != 10 {
		t.Fatalf("list: got %+v, %v, want 10 locks", page, err)
	}
	if pieces := s.counts.answered.Read().Count() - began; pieces < most/1000 {
		t.Errorf("%d scripts for a page after %d locks, want %d at least", pieces, most, most/1000)
	}
}

// The state of a key with very many holders and waiters takes several scripts, and is complete.
func TestKeyWithManyHoldersTakesSeveralScripts(t *testing.T) {
	s, _ := counting(t, "")
	const most = 2500
	for i := range most {
		put(t, s, fmt.Sprintf("u%04d", i), statusGranted, holdfast.Ask{Key: "k", Mode: holdfast.Shared})
	}
	for i := range most / 2 {
		put(t, s, fmt.Sprintf("w%04d", i), statusWaiting, holdfast.Ask{Key: "k"})
	}
	began := s.counts.answered.Read().Count()
	lock, err := s.Get(t.Context(), "k")
	if err != nil || len(lock.Holders) != most || len(lock.Waiters) != most/2 {
		t.Fatalf("got %d holders and %d waiters, %v, want %d and %d", len(lock.Holders), len(lock.Waiters), err, most, most/2)
	}
	for i, holder := range lock.Holders {
		if holder.UID != fmt.Sprintf("u%04d", i) {
			t.Fatalf("holder %d is %s, want u%04d", i, holder.UID, i)
		}
	}
	for i, waiter := range lock.Waiters {
		if waiter.UID != fmt.Sprintf("w%04d", i) {
			t.Fatalf("waiter %d is %s, want w%04d", i, waiter.UID, i)
		}
	}
	if pieces := s.counts.answered.Read().Count() - began; pieces < 3 {
		t.Errorf("%d scripts for one key, want 3 at least", pieces)
	}
}

// A list of the keys of an owner with very many waiters reads them with several scripts, and is complete.
func TestListForOwnerOfManyWaitersTakesSeveralScripts(t *testing.T) {
	s, _ := counting(t, "")
	const most = 2500
	name := func(i int) string { return fmt.Sprintf("k%04d", i) }
	for i := range most {
		if i%3 == 0 {
			put(t, s, "a", statusGranted, holdfast.Ask{Key: name(i)})
		} else {
			put(t, s, "b", statusGranted, holdfast.Ask{Key: name(i)})
			put(t, s, "a", statusWaiting, holdfast.Ask{Key: name(i)})
		}
	}
	put(t, s, "b", statusGranted, holdfast.Ask{Key: "another"})
	began := s.counts.answered.Read().Count()
	next := 0
	for req := (holdfast.ListRequest{UID: "a", Prefix: "k", Limit: 900}); ; {
		page, err := s.List(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		for _, lock := range page.Locks {
			if lock.Key != name(next) {
				t.Fatalf("key %d is %s, want %s", next, lock.Key, name(next))
			}
			next++
		}
		if page.Next == "" {
			break
		}
		req.After = page.Next
	}
	if pieces := s.counts.answered.Read().Count() - began; next != most || pieces < 3*(1+most/1000) {
		t.Errorf("got %d keys with %d scripts, want %d with %d at least", next, pieces, most, 3*(1+most/1000))
	}
}

// holdMany gives the owner "other" count keys that begin with prefix, and moves them to the index.
func holdMany(t *testing.T, s *Store, prefix string, count int) {
	t.Helper()
	var keys []string
	for i := range count {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	for some := range slices.Chunk(keys, holdfast.MaxKeys) {
		put(t, s, "other", statusGranted, holdfast.Keys(some...)...)
	}
	if _, err := s.List(t.Context(), holdfast.ListRequest{Limit: 1}); err != nil {
		t.Fatal(err)
	}
}

// An owner with more waiting requests than one script can read takes a separate path in a list.
func TestListForBusyOwnerDoesNotReadKeysOfOthers(t *testing.T) {
	s, keysRead := counting(t, "key(name)")
	want := []string{"a0", "a1", "z0000"}
	awaited := []string{"a0", "a1"}
	for i := range 1100 {
		awaited = append(awaited, fmt.Sprintf("z%04d", i))
	}
	for _, key := range awaited {
		put(t, s, "holder", statusGranted, holdfast.Ask{Key: key})
		put(t, s, "busy", statusWaiting, holdfast.Ask{Key: key})
	}
	cost := func() (scripts uint64, keys int) {
		keysRead()
		before := s.counts.answered.Read().Count()
		page, err := s.List(t.Context(), holdfast.ListRequest{UID: "busy", Limit: 3})
		var got []string
		for _, lock := range page.Locks {
			got = append(got, lock.Key)
		}
		if err != nil || !slices.Equal(got, want) || page.Next != "z0000" {
			t.Fatalf("got %q with next %q, %v; want %q and a next page", got, page.Next, err, want)
		}
		return uint64(s.counts.answered.Read().Count() - before), keysRead()
	}
	holdMany(t, s, "m/", 200)
	fewScripts, fewKeys := cost()
	holdMany(t, s, "n/", 1800)
	manyScripts, manyKeys := cost()
	if manyScripts > fewScripts || manyKeys > fewKeys {
		t.Errorf("a page took %d scripts and %d key reads next to 200 other keys, and %d and %d next to 2000; want no growth",
			fewScripts, fewKeys, manyScripts, manyKeys)
	}
}

func TestHistoryDoesNotReadForbiddenKeys(t *testing.T) {
	s, keysRead := counting(t, "key(name)")
	put(t, s, "u", statusGranted, holdfast.Keys("a", "c")...)
	visible := storeapi.Scope{{Prefix: "b/"}, {Prefix: "", Allowed: true}}
	cost := func() int {
		keysRead()
		history, err := s.History(t.Context(), holdfast.HistoryRequest{}, visible)
		if err != nil || len(history.Holds) != 2 {
			t.Fatalf("got %d holds, %v, want those on a and c", len(history.Holds), err)
		}
		return keysRead()
	}
	holdMany(t, s, "b/1/", 1100)
	few := cost()
	holdMany(t, s, "b/2/", 9900)
	if many := cost(); many > few {
		t.Errorf("%d keys were read next to 1100 forbidden keys and %d next to 11000, want no growth", few, many)
	}
}

// An owner may wait for very many keys. Another request must not read the others, and a repeated one must find its queue
// position.
func TestRequestOfBusyOwnerReadsFewOthers(t *testing.T) {
	s, work := counting(t, "waiter(position)")
	for i := range crowd {
		put(t, s, "holder", statusGranted, holdfast.Ask{Key: fmt.Sprint("k", i)})
		put(t, s, "busy", statusWaiting, holdfast.Ask{Key: fmt.Sprint("k", i)})
	}
	work()
	put(t, s, "holder", statusGranted, holdfast.Ask{Key: "another"})
	put(t, s, "busy", statusWaiting, holdfast.Ask{Key: "another"})
	if n := work(); n > crowd/10 {
		t.Errorf("the script read %d requests, want %d at most", n, crowd/10)
	}
	put(t, s, "busy", statusWaiting, holdfast.Ask{Key: "k7"})
	if state, err := s.Get(t.Context(), "k7"); err != nil || len(state.Waiters) != 1 {
		t.Errorf("after a repeated request: got %+v, %v, want one waiter", state, err)
	}
}

// Many new holds can be extended at once, and the script reads each only once.
func TestManyNewHoldsAreExtended(t *testing.T) {
	s, work := counting(t, "less(a, b)")
	const most = 3000
	args := []string{""}
	for i := range most {
		args = append(args, "l", "u", fmt.Sprint("k", i), "600000", "")
		if i%100 == 99 {
			if _, err := s.run(t.Context(), s.scripts.batch, args...); err != nil {
				t.Fatal(err)
			}
			args = args[:1]
		}
	}
	work()
	extension, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Exp: time.Hour})
	if err != nil || len(extension.Tokens) != most {
		t.Fatalf("extend: got %d tokens, %v, want %d", len(extension.Tokens), err, most)
	}
	if n := work(); n > most {
		t.Errorf("%d comparisons for the extension, want %d at most", n, most)
	}
}

// When very many clients disconnect at once, others are served before all waiters have left the queue.
func TestManyDisconnectsDoNotDelayOthers(t *testing.T) {
	slow := checkedScripts(editing(insertBefore("leave", "-- leave POSITION", "for i = 1, 1000000 do end\n")))
	s, err := open(t.Context(), Options{URL: redistest.Start(t).URL(), Timeout: time.Minute}, slow)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	lock(t, s, "a", "x", time.Hour)
	const most = 400
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for i := range most {
		all.Go(func() {
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: fmt.Sprint("u", i), Keys: holdfast.Keys("x"), Exp: time.Minute, Wait: time.Hour})
			if ctx.Err() == nil {
				t.Errorf("a request returned %v before it was canceled, want it to wait", err)
			}
		})
	}
	redistest.Eventually(t, "all wait", func() bool {
		count, err := s.Count(t.Context())
		return err == nil && count.Waiters == most
	})
	cancel()
	redistest.Eventually(t, "the first have left", func() bool {
		count, err := s.Count(t.Context())
		return err == nil && count.Waiters < most
	})
	lock(t, s, "a", "y", time.Minute)
	count, err := s.Count(t.Context())
	if err != nil || count.Waiters < most/2 {
		t.Errorf("a lock was answered when %d of %d requests were still queued (%v), want half at least", count.Waiters, most, err)
	}
}
