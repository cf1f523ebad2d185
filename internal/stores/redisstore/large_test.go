package redisstore

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// These tests check the results of the paths that the scripts take only for many holds or waiters.
// They use the real thresholds. cost_test.go checks how much work such scripts do.

// numbered returns count sorted names that start with prefix.
func numbered(prefix string, count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprintf("%s%04d", prefix, i)
	}
	return names
}

// lockAll locks any number of keys, with as few requests as possible.
func lockAll(t *testing.T, s *Store, uid string, keys []string, exp time.Duration) (tokens []holdfast.Token) {
	t.Helper()
	for some := range slices.Chunk(keys, holdfast.MaxKeys) {
		grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(some...), Exp: exp})
		if err != nil {
			t.Fatal(err)
		}
		tokens = append(tokens, grant.Tokens...)
	}
	return tokens
}

// sweepAt sets the clock of a bare store to at seconds, and ends all holds that have expired by then.
func sweepAt(t *testing.T, server *redistest.Server, s *Store, at int) {
	t.Helper()
	setClock(server, at)
	must(t, s, s.scripts.tick, s.id, "60000", "1", "0", "0", "10000", "0")
}

// wantSameNames reports the first difference between two long lists.
func wantSameNames(t *testing.T, what string, got, want []string) {
	t.Helper()
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	if same < max(len(got), len(want)) {
		t.Errorf("%s: got %d names, want %d; from index %d on, got %q, want %q", what, len(got), len(want),
			same, got[same:min(same+3, len(got))], want[same:min(same+3, len(want))])
	}
}

// A confirmation first moves all young holds to the index, 1,000 in each script. It must still
// protect the whole grant, and must save the holds that it has moved.
func TestConfirmationAfterManyNewHolds(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := bare(t, server, "here")
	others := lockAll(t, s, "other", numbered("k", 2100), 10*time.Second)
	tokens := lockAll(t, s, "owner", []string{"read", "unread"}, time.Hour)

	before := s.counts.answered.Read().Count()
	result, err := s.Transact(t.Context(), storeapi.Transaction{Confirm: true, Changes: []storeapi.Update{{UID: "owner", Token: tokens[0]}}})
	if err != nil || !result.Done {
		t.Fatalf("confirm: got %+v, %v, want it done", result, err)
	}
	if scripts := s.counts.answered.Read().Count() - before; scripts < 3 {
		t.Errorf("the confirmation took %d scripts, want 3 at least", scripts)
	}
	if _, err := s.Revoke(t.Context(), "owner", tokens); err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		if got := holders(t, s, token.Key); len(got) != 1 {
			t.Errorf("after a revocation, %s is held by %+v, want its confirmed owner", token.Key, got)
		}
	}

	// A hold that was moved but not saved would keep its first deadline beside the renewed one.
	for some := range slices.Chunk(others, holdfast.MaxKeys) {
		if _, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "other", Tokens: some, Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	sweepAt(t, server, s, 1020)
	put(t, s, "second", "locked", holdfast.Ask{Key: others[0].Key})
	if count, err := s.Count(t.Context()); err != nil || count.Holds != len(others)+len(tokens) {
		t.Errorf("after the first deadline: got %+v, %v, want %d holds", count, err, len(others)+len(tokens))
	}
}

// GetMulti reads up to 1,000 holds in one script. Above that number, it reads the keys one by one.
func TestGetMultiOfManyHolds(t *testing.T) {
	t.Parallel()
	s := withoutBackground(t, redistest.Start(t), defaultScripts(), "here")
	keys := []string{"readers", "free", "more readers", "writer"}
	want := map[string][]string{"readers": numbered("a", 500), "more readers": numbered("b", 499)}
	for key, uids := range want {
		for _, uid := range uids {
			lockShared(t, s, uid, key)
		}
	}
	lock(t, s, "w", "writer", time.Minute)
	want["writer"] = []string{"w"}
	check := func(wantScripts int) {
		t.Helper()
		before := s.counts.answered.Read().Count()
		locks, err := s.GetMulti(t.Context(), keys)
		if err != nil || len(locks) != len(keys) {
			t.Fatalf("got %d locks, %v, want %d", len(locks), err, len(keys))
		}
		if scripts := int(s.counts.answered.Read().Count() - before); scripts != wantScripts {
			t.Errorf("the read took %d scripts, want %d", scripts, wantScripts)
		}
		for i, key := range keys {
			if locks[i].Key != key {
				t.Errorf("lock %d has the key %q, want %q", i, locks[i].Key, key)
			}
			var got []string
			for _, holder := range locks[i].Holders {
				got = append(got, holder.UID)
			}
			wantSameNames(t, "holders of "+key, got, want[key])
		}
	}
	check(1)
	lockShared(t, s, "last", "readers")
	want["readers"] = append(want["readers"], "last")
	check(1 + len(keys))
}

// The script that rejects a request may first have replaced expired holds of a large semaphore with
// waiters. Redis does not have these changes yet when the script collects the blockers.
func TestBlockersOfLargeSemaphoreIncludeNewHolds(t *testing.T) {
	t.Parallel()
	const limit, expiring = 70, 60 // the remaining holds alone are fewer than MaxBlockers
	server := redistest.Start(t)
	s := bare(t, server, "here")
	permit := holdfast.Ask{Key: "k", Mode: holdfast.Shared, Limit: limit}
	request := func(uid string, exp time.Duration) error {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{permit}, Exp: exp})
		return err
	}
	for i, uid := range numbered("holder", limit) {
		exp := time.Hour
		if i < expiring {
			exp = time.Second
		}
		if err := request(uid, exp); err != nil {
			t.Fatal(err)
		}
	}
	for _, uid := range numbered("waiter", expiring+1) { // the end of the queue would read all holds
		put(t, s, uid, statusWaiting, permit)
	}
	setClock(server, 1002)

	err := request("rejected", time.Minute)
	rejection, ok := errors.AsType[*holdfast.Error](err)
	if !ok || len(rejection.Blockers) != holdfast.MaxBlockers {
		t.Fatalf("got %v, want a rejection with %d blockers", err, holdfast.MaxBlockers)
	}
	versions := map[string]uint64{}
	for _, holder := range holders(t, s, "k") {
		versions[holder.UID] = holder.Version
	}
	if len(versions) != limit {
		t.Errorf("the semaphore has %d holders, want %d", len(versions), limit)
	}
	for _, blocker := range rejection.Blockers {
		if version, holds := versions[blocker.UID]; !holds || version != blocker.Version {
			t.Errorf("got the blocker %+v, want a current holder that is not listed yet", blocker)
		}
		delete(versions, blocker.UID)
	}
}

// The script that renews all holds of an owner may first grant that owner's waiting requests. These
// holds are not in the index yet, and the script must merge them into its page of 1,000 keys.
func TestRenewalOfAllHoldsIncludesNewGrants(t *testing.T) {
	t.Parallel()
	const owner = `owner[1]*?\` // the script searches for it with a glob pattern
	held, awaited := numbered("k", 1100), []string{"a", "k0500+", "k1050+", "z"}
	all := slices.Sorted(slices.Values(slices.Concat(held, awaited)))
	start := func(t *testing.T) (*redistest.Server, *Store) {
		t.Parallel()
		server := redistest.Start(t)
		s := bare(t, server, "here")
		lockAll(t, s, owner, held, time.Minute)
		lockAll(t, s, "expires", append([]string{"y"}, awaited...), time.Second)
		for _, key := range awaited {
			s.enqueue(t, owner, key, key)
		}
		s.enqueue(t, "another "+owner, "y", "y")
		setClock(server, 1002)
		return server, s
	}

	t.Run("all pages", func(t *testing.T) {
		server, s := start(t)
		extension, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: owner, Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, token := range extension.Tokens {
			got = append(got, token.Key)
		}
		wantSameNames(t, "renewed keys", got, all)
		sweepAt(t, server, s, 1100)
		if count, err := s.Count(t.Context()); err != nil || count.Holds != len(all) {
			t.Errorf("after the first deadline: got %+v, %v, want %d holds", count, err, len(all))
		}
	})

	t.Run("later page", func(t *testing.T) {
		_, s := start(t)
		const after = "k0500+"
		reply := fields{must(t, s, s.scripts.extend, owner, "3600000", after)[2:]}
		var got []string
		for len(reply.rest) > 0 {
			got = append(got, reply.text())
			reply.number()
		}
		wantSameNames(t, "renewed keys", got, all[slices.Index(all, after)+1:])
	})
}

// For an owner with over 1,000 waiting requests, each script receives only some of the awaited keys.
// A held key that sorts after them must neither end the list nor be listed before its turn.
func TestListForBusyOwnerContinuesBeforeHeldKey(t *testing.T) {
	t.Parallel()
	s := withoutBackground(t, redistest.Start(t), defaultScripts(), "here")
	awaited, held := numbered("a/", 1010), []string{"a/0100+", "b"}
	lockAll(t, s, "other", awaited, time.Hour)
	lockAll(t, s, "busy", held, time.Hour)
	for i, key := range awaited {
		s.enqueue(t, "busy", key, strconv.Itoa(i))
	}
	all := slices.Sorted(slices.Values(slices.Concat(awaited, held)))
	for _, c := range []struct {
		req  holdfast.ListRequest
		want []string
	}{
		{holdfast.ListRequest{}, all},
		{holdfast.ListRequest{Prefix: "a/"}, all[:len(all)-1]},
		{holdfast.ListRequest{Waited: true}, awaited},
	} {
		req := c.req
		req.UID, req.Limit = "busy", 300
		var got []string
		for more := true; more; more = req.After != "" {
			page, err := s.List(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			for _, lock := range page.Locks {
				got = append(got, lock.Key)
			}
			req.After = page.Next
		}
		wantSameNames(t, fmt.Sprintf("prefix %q, waited %v", req.Prefix, req.Waited), got, c.want)
	}
}
