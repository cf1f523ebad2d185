package redisapi

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

func TestKeysAreListed(t *testing.T) {
	store := newMemory(t)
	address := serve(t, store, Options{})
	if _, err := store.Lock(t.Context(), lockRequest("web", "job:http", "")); err != nil {
		t.Fatal(err)
	}
	c := dial(t, address)
	c.command("1", "SETNX", "job:\xff", "1") // not text
	exchange(t, address, `
		MSETNX job:a 1 job:b 1 other 1 redis-x 1 → 1
		SELECT 2                → +OK
		SETNX job:two 1         → 1
		KEYS *                  → [job:two]
		SCAN 0 MATCH job*       → [0 [job:two]]
		b: KEYS job:[ab]        → [job:a job:b]
		b: KEYS *:http          → [job:http]
		b: KEYS re*             → [redis-x]
		b: KEYS redis-*         → [redis-x]
		b: SCAN 0 MATCH o?her COUNT 10 → [0 [other]]
		b: SCAN 7               → [0 []]
		b: SCAN 0 TYPE hash     → [0 []]
		b: SCAN 0 COUNT 0       → -ERR syntax error
		b: SCAN x               → -ERR invalid cursor`)
	c.expect("KEYS job:*", "[job:a job:b job:http job:\xff]")
	c.expect("KEYS *", "[job:a job:b job:http other job:\xff redis-x]")
	c.command("[job:b job:c]", "EVAL", `redis.call("set", "job:c", 1) return redis.call("keys", "job:[bc]")`, "0")
	c.command("[0 []]", "EVAL", `redis.call("del", "other") return redis.call("scan", 0, "match", "o*")`, "0")
	c.command("3", "EVAL", `return redis.call("del", unpack(redis.call("keys", "job:[abc]")))`, "0")
}

func TestTooManyKeysAreNotListed(t *testing.T) {
	store := newMemory(t)
	for first := 0; first <= maxListed; first += holdfast.MaxKeys {
		req := lockRequest(fmt.Sprint(first), "", "")
		req.Keys = nil
		for i := range holdfast.MaxKeys {
			req.Keys = append(req.Keys, holdfast.Ask{Key: fmt.Sprintf("many:%05d", first+i)})
		}
		if _, err := store.Lock(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	c := dial(t, serve(t, store, Options{}))
	c.expect("KEYS *0", "-UNSUPPORTED more than 10000 keys begin with ''…")
	c.expect("KEYS many:*", "-UNSUPPORTED more than 10000 keys begin with 'many:'…")
	if keys := strings.Fields(c.do("KEYS many:05*")); len(keys) != 1000 {
		t.Errorf("%d keys", len(keys))
	}
	c.expect("SELECT 1", "+OK")
	c.expect("KEYS *", "[]")
}

// listCounter counts the locks that List returns.
type listCounter struct {
	storeapi.Store
	locks atomic.Int64
}

func (c *listCounter) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	page, err := c.Store.List(ctx, req)
	c.locks.Add(int64(len(page.Locks)))
	return page, err
}

func TestListingDoesNotReadExcludedKeys(t *testing.T) {
	for _, test := range []struct {
		database      int // of the many keys that the command excludes
		command, want string
	}{
		{3, "KEYS *", "[a z é:1 redis-x é:\xff]"},
		{3, "KEYS re*", "[redis-x]"},
		{3, "SCAN 0 MATCH *z", "[0 [z]]"},
		{0, "KEYS é:*", "[é:1 é:\xff]"},
	} {
		locksRead := func(excludedKeys int) int64 {
			store := &listCounter{Store: newMemory(t)}
			for i := range excludedKeys {
				if _, err := store.Lock(t.Context(), lockRequest("other", lockKey(test.database, fmt.Sprint("k", i)), "")); err != nil {
					t.Fatal(err)
				}
			}
			c := dial(t, serve(t, store, Options{}))
			c.command("1", "MSETNX", "a", "1", "z", "1", "é:1", "1", "é:\xff", "1", "redis-x", "1")
			c.expect(test.command, test.want)
			return store.locks.Load()
		}
		const size = holdfast.MaxPage + 100
		if few, many := locksRead(size), locksRead(10*size); many > few {
			t.Errorf("%s read %d locks next to %d excluded keys and %d next to %d, want no growth", test.command, few, size, many, 10*size)
		}
	}
}

func TestPatternMayEndInsideACharacter(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	c.command("1", "MSETNX", "é", "1", "\xc3", "1", "e", "1")
	c.command("[é \xc3]", "KEYS", "\xc3*")
}

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, key string
		want         bool
	}{
		{"*", "", true}, {"", "", true}, {"", "a", false}, {"a*b*c", "aXbYbc", true}, {"a*b*c", "aXbYbd", false},
		{"h?llo", "hello", true}, {"h[ae]llo", "hillo", false}, {"h[^e]llo", "hallo", true}, {"h[c-a]llo", "hbllo", true},
		{`\*`, "*", true}, {`\*`, "a", false}, {`[\]]`, "]", true}, {"[ab", "b", true}, {"[]", "]", false}, {`a\`, `a\`, true}, {"**a**", "a", true},
		{strings.Repeat("*a", 50), strings.Repeat("a", 49), false}, {strings.Repeat("a*", 200) + "b", strings.Repeat("a", 5000), false},
	} {
		if got := matches(c.pattern, c.key); got != c.want {
			t.Errorf("%.20q, %.20q: %v", c.pattern, c.key, got)
		}
	}
}
