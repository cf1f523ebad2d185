package api

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/bubble"
)

func TestSearchFindsKeysOwnersAndNotes(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Lock("web-1", "deploy/production")
	s.Lock("Production-2", "x")
	s.Post("/lock", `{"uid":"web-3","keys":["y","z"],"exp":3600000,"note":"before the PRODUCTION run"}`).WantStatus(200)
	s.Lock("web-4", "queue")
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":"queue","wait":3600000,"note":"for production"}`)
	s.AwaitQueue("queue", "w")
	s.Lock("other", "unrelated")
	for _, test := range []struct{ query, want, next string }{
		{"search=production", "[deploy/production queue x y z]", ""},
		{"search=PROD", "[deploy/production queue x y z]", ""},
		{"search=production&limit=2", "[deploy/production queue]", "queue"},
		{"search=production&limit=2&after=queue", "[x y]", "y"},
		{"search=production&limit=2&after=y", "[z]", ""},
		{"search=production&uid=web-3", "[y z]", ""},
		{"search=production&waited=true", "[queue]", ""},
		{"search=production&prefix=d", "[deploy/production]", ""},
		{"search=nothing", "[]", ""},
		{"search=&sort=key", "[deploy/production queue unrelated x y z]", ""},
	} {
		keys, next := keysOf(s.Do("GET", "/locks?"+test.query, ""))
		if got := fmt.Sprint(keys); got != test.want || next != test.next {
			t.Errorf("%s: %s, next %q; want %s, next %q", test.query, got, next, test.want, test.next)
		}
	}
}

// A listing reads the clock for each holder, so a stall during the listing makes later keys appear
// older. Virtual time does not advance during a listing.
func TestLocksAreSorted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := openInMemory(t)
		for i, key := range []string{"c", "a", "b"} { // the first is held longest
			s.Post("/lock", fmt.Sprintf(`{"uid":"u","keys":%q,"exp":%d}`, key, 3600_000-i*1000_000)).WantStatus(200)
			time.Sleep(2 * time.Millisecond)
		}
		s.enqueue("b", 2)
		s.enqueue("c", 1)
		for query, want := range map[string]string{
			"sort=held": "[c a b]", "sort=exp": "[b a c]", "sort=queue": "[b c a]", "sort=queue&limit=1&waiters=1": "[b]",
			"sort=held&search=u&limit=2": "[c a]", "sort=held&waited=true": "[c b]", "sort=problems": "[b c a]",
		} {
			if keys, next := keysOf(s.Do("GET", "/locks?"+query, "")); fmt.Sprint(keys) != want || next != "" {
				t.Errorf("%s: %q, next %q, want %s", query, keys, next, want)
			}
		}
		s.Do("GET", "/locks?sort=age", "").WantError(400, "invalid", `sort: must be "key", "held", "exp", "queue" or "problems", not "age"`)
		s.Do("GET", "/locks?sort=exp&after=a", "").WantError(400, "invalid", "after: needs the order by key")
		s.Do("GET", "/locks?search="+strings.Repeat("x", 1025), "").WantError(400, "invalid", "search: must not be longer than 1024 bytes")
	})
}

// The response includes a waiter that matches the search, however far back in the queue it is.
func TestWaiterIsFoundInALongQueue(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Lock("holder", "k")
	s.enqueue("k", 20)
	for query, want := range map[string]string{
		"uid=w-15&waiters=4":              "w-0 w-1 w-2 w-15=16",
		"uid=w-15&waiters=1":              "w-15=16",
		"uid=w-2&waiters=4":               "w-0 w-1 w-2 w-3",
		"uid=holder&waiters=4":            "w-0 w-1 w-2 w-3",
		"search=w-1&waiters=4":            "w-0 w-1 w-2 w-10=11",
		"search=W-18&waiters=4":           "w-0 w-1 w-2 w-18=19",
		"search=k&waiters=2":              "w-0 w-1",
		"sort=queue&waiters=2":            "w-0 w-1",
		"sort=queue&waiters=2&uid=w-15":   "w-0 w-15=16",
		"search=w-1&waiters=3&sort=queue": "w-0 w-1 w-10=11",
	} {
		if got := queueOf(s.Do("GET", "/locks?"+query, "")); got != want+" of 20" {
			t.Errorf("%s: %s, want %s of 20", query, got, want)
		}
	}
}

func TestUpgradeIsFoundInALongQueue(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Post("/lock", `{"uid":"reader","keys":"k","mode":"shared","exp":3600000}`).WantStatus(200)
	s.Post("/lock", `{"uid":"other","keys":"k","mode":"shared","exp":3600000}`).WantStatus(200)
	s.enqueue("k", 3)
	s.PostAsync(t.Context(), "/lock", `{"uid":"reader","keys":"k","wait":3600000}`)
	s.AwaitQueue("k", "w-0", "w-1", "w-2", "reader")
	if got, want := queueOf(s.Do("GET", "/locks?uid=reader&waiters=2", "")), "w-0 reader=4 of 4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// waiterCounter counts the waiters that List and Get return.
type waiterCounter struct {
	storeapi.Store
	waiters atomic.Int64
}

func (c *waiterCounter) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	page, err := c.Store.List(ctx, req)
	for _, lock := range page.Locks {
		c.waiters.Add(int64(len(lock.Waiters)))
	}
	return page, err
}

func (c *waiterCounter) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	lock, err := c.Store.Get(ctx, key)
	c.waiters.Add(int64(len(lock.Waiters)))
	return lock, err
}

func TestListByOwnerReadsOnlyTheQueuesOnItsPage(t *testing.T) {
	t.Parallel()
	waitersRead := func(keyCount int, uid, wantQueue string) int64 {
		var keys []string
		for i := range keyCount {
			keys = append(keys, fmt.Sprintf("k%03d", i))
		}
		store := &waiterCounter{Store: openStore(t)}
		s := openOver(t, store, Options{})
		body := func(uid string) string {
			return fmt.Sprintf(`{"uid":%q,"keys":["%s"],"exp":3600000,"wait":3600000}`, uid, strings.Join(keys, `","`))
		}
		s.Post("/lock", body("holder")).WantStatus(200)
		var queue []string
		for i := range 10 {
			queue = append(queue, fmt.Sprint("w-", i))
			s.PostAsync(t.Context(), "/lock", body(queue[i]))
			s.AwaitQueue(keys[0], queue...)
		}
		store.waiters.Store(0)
		if got := queueOf(s.Do("GET", "/locks?waiters=2&limit=1&uid="+uid, "")); got != wantQueue {
			t.Errorf("uid %s: got %s, want %s", uid, got, wantQueue)
		}
		return store.waiters.Load()
	}
	for _, test := range []struct {
		uid, queue string
		read       int64
	}{
		{"holder", "w-0 w-1 of 10", 2},
		{"w-1", "w-0 w-1 of 10", 2},
		{"w-8", "w-0 w-8=9 of 10", 2 + 10},
	} {
		for _, keyCount := range []int{20, 200} {
			if got := waitersRead(keyCount, test.uid, test.queue); got != test.read {
				t.Errorf("uid %s with %d keys: %d waiters were read, want %d", test.uid, keyCount, got, test.read)
			}
		}
	}
}

// enqueue adds the waiters w-0, w-1 and so on to the queue of a key.
func (s *testServer) enqueue(key string, n int) {
	s.T.Helper()
	var queue []string
	for i := range n {
		queue = append(queue, fmt.Sprintf("w-%d", i))
		s.PostAsync(s.T.Context(), "/lock", fmt.Sprintf(`{"uid":%q,"keys":%q,"wait":3600000}`, queue[i], key))
		s.AwaitQueue(key, queue...)
	}
}

// queueOf formats the waiters in a list response that has a single key. It returns their uids and
// the length of the queue. If waiters ahead of a waiter were omitted, that waiter is shown as
// uid=position.
func queueOf(a apitest.Response) string {
	var page struct {
		Locks []struct {
			Waiters []struct {
				UID      string
				Position int
			}
			QueueLength int `json:"queue_length"`
		}
	}
	a.WantStatus(200).Decode(&page)
	if len(page.Locks) != 1 {
		return fmt.Sprint(page)
	}
	var out []string
	for i, w := range page.Locks[0].Waiters {
		if w.Position > i+1 {
			w.UID += fmt.Sprint("=", w.Position)
		}
		out = append(out, w.UID)
	}
	return fmt.Sprintf("%s of %d", strings.Join(out, " "), page.Locks[0].QueueLength)
}

func BenchmarkSearch(b *testing.B) {
	store := openStore(b)
	for i := range 20_000 {
		if _, err := store.Lock(b.Context(), holdfast.LockRequest{UID: fmt.Sprint("owner-", i%100), Keys: holdfast.Keys(fmt.Sprintf("k/%05d", i)), Exp: time.Hour}); err != nil {
			b.Fatal(err)
		}
	}
	s := openOver(b, store, Options{})
	for _, query := range []string{"limit=50", "search=19999", "sort=held&limit=50"} {
		b.Run(query, func(b *testing.B) {
			for b.Loop() {
				s.Do("GET", "/locks?waiters=6&"+query, "").WantStatus(200)
			}
		})
	}
}

func TestSearchAppliesToKeysThatTheOwnerWaitsFor(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Lock("holder", "deploy")
	s.PostAsync(t.Context(), "/lock", `{"uid":"worker","keys":"deploy","wait":3600000,"note":"hotfix"}`)
	s.AwaitQueue("deploy", "worker")
	for query, want := range map[string]string{
		"uid=worker&search=nowhere":            "[]",
		"uid=worker&search=nowhere&key=deploy": "[]",
		"uid=worker&search=hotfix":             "[deploy]",
		"uid=worker&search=holder":             "[deploy]",
		"uid=worker&sort=queue":                "[deploy]",
	} {
		keys, _ := keysOf(s.Do("GET", "/locks?"+query, ""))
		if got := fmt.Sprint(keys); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}
