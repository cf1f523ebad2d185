package redisapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/stores/memory"
)

func keyring(entries ...auth.Entry) *auth.Keyring { return auth.NewKeyring(fileWith(entries...)) }

// fileWith returns an auth file in which the token of each entry is "token of NAME".
func fileWith(entries ...auth.Entry) *auth.File {
	for i := range entries {
		entries[i].SHA256 = sha256.Sum256([]byte("token of " + entries[i].Name))
	}
	return &auth.File{Entries: entries}
}

// command sends a command whose words may contain spaces, and checks the reply.
func (c *testClient) command(want string, words ...string) {
	c.t.Helper()
	c.send(words)
	if got := c.receive(); !strings.HasPrefix(got, want) {
		c.t.Errorf("%s: got %s, want %s", words[0], got, want)
	}
}

func TestClientsNeedATokenAndItsGrants(t *testing.T) {
	store := newMemory(t)
	address := serve(t, store, Options{Keyring: keyring(
		auth.Entry{Name: "billing", UID: "billing-", Grants: []auth.Grant{{Prefix: "invoice/", Verbs: auth.Lock}}},
		auth.Entry{Name: "web", Grants: []auth.Grant{{Verbs: auth.Lock}}},
	)})
	c := dial(t, address)
	c.expect("SET invoice/1 1 NX PX 30000", "-NOAUTH…")
	c.expect("PING", "-NOAUTH…")
	c.expect("HELLO 3", "-NOAUTH…")
	c.command("-WRONGPASS", "AUTH", "nonsense")
	c.command("-WRONGPASS", "AUTH", "web", "token of billing")
	c.command("+OK", "AUTH", "token of billing")
	c.expect("SET invoice/1 me NX PX 30000", "+OK")
	c.expect("GET invoice/1", "me")
	c.expect("SET invoice/1 you XX PX 30000", "+OK")
	c.expect("SET other 1 NX PX 30000", "-NOPERM…")
	c.expect("GET other", "-NOPERM…")
	c.expect("MGET invoice/1 other", "-NOPERM…")
	const readFirst = `return redis.call("get", KEYS[1])`
	for _, unread := range []string{"other", strings.Repeat("x", holdfast.MaxKey+1)} { // such as the name of a channel
		c.command("you", "EVAL", readFirst, "2", "invoice/1", unread)
		c.command("-", "EVAL", readFirst, "2", unread, "invoice/1")
	}
	lock, err := store.Get(t.Context(), "invoice/1")
	if err != nil || !strings.HasPrefix(lock.Holders[0].UID, "billing-redis-client/127.0.0.1:") {
		t.Errorf("got %+v, %v", lock, err)
	}

	other := dial(t, address)
	other.command("[server redis", "HELLO", "3", "AUTH", "default", "token of web", "SETNAME", "web-1")
	other.expect("SET invoice/2 1 NX PX 30000", "+OK")
	if lock, err := store.Get(t.Context(), "invoice/2"); err != nil || !strings.HasPrefix(lock.Holders[0].UID, "redis-client/web-1/") {
		t.Errorf("got %+v, %v", lock, err)
	}
	c.expect("DEL invoice/2", "-NOPERM…") // its owner is not billing-…
}

// KEYS has the keys that the client may list, wherever their names are: "a b\xff" has an encoded one.
func TestKeysThatMayNotBeListedAreHidden(t *testing.T) {
	both := auth.Lock | auth.List
	address := serve(t, newMemory(t), Options{Keyring: keyring(
		auth.Entry{Name: "all", Grants: []auth.Grant{{Verbs: both}}},
		auth.Entry{Name: "a", Grants: []auth.Grant{{Prefix: "a", Verbs: both}}},
		auth.Entry{Name: "lock", Grants: []auth.Grant{{Verbs: auth.Lock}}},
	)})
	c := dial(t, address)
	c.command("+OK", "AUTH", "token of all")
	c.command("1", "MSETNX", "a1", "1", "b1", "1", "a b\xff", "1")
	c.expect("KEYS *", "[a1 b1 a b\xff]")
	c.expect("RESET", "+RESET")
	c.expect("KEYS *", "-NOAUTH…")
	c.command("+OK", "AUTH", "token of a")
	c.expect("KEYS *", "[a1]")
	c.expect("KEYS b*", "-NOPERM…")
	c.command("+OK", "AUTH", "token of lock")
	c.expect("KEYS *", "-NOPERM…")
}

func TestARevokedTokenEndsTheSession(t *testing.T) {
	ring := keyring(auth.Entry{Name: "web", Grants: []auth.Grant{{Verbs: auth.Lock}}})
	c := dial(t, serve(t, newMemory(t), Options{Keyring: ring}))
	c.command("+OK", "AUTH", "token of web")
	c.expect("SET job 1 NX PX 30000", "+OK")
	ring.Replace(&auth.File{})
	c.expect("GET job", "-NOAUTH…")
	c.expect("SET other 1 NX PX 30000", "-NOAUTH…")
}

// The entry of the auth file may change while the connection is open.
func TestOwnersFollowTheAuthFile(t *testing.T) {
	entry := auth.Entry{Name: "web", SHA256: sha256.Sum256([]byte("token of web")), UID: "old-", Grants: []auth.Grant{{Verbs: auth.Lock}}}
	ring := auth.NewKeyring(&auth.File{Entries: []auth.Entry{entry}})
	c := dial(t, serve(t, newMemory(t), Options{Keyring: ring}))
	c.command("+OK", "AUTH", "token of web")
	c.expect("SET job 1 NX PX 30000", "+OK")
	entry.UID = "new-"
	ring.Replace(&auth.File{Entries: []auth.Entry{entry}})
	c.expect("SET other 1 NX PX 30000", "+OK")
	c.expect("DEL other", "1")
}

func TestUnknownCertificateIsNamed(t *testing.T) {
	s := New(newMemory(t), Options{Keyring: keyring()})
	defer s.Shutdown(t.Context())
	rejection := newSession(s, 1, &net.TCPAddr{}, "vm-7").errNoAuth
	if text := fmt.Sprint(rejection); !strings.HasPrefix(text, "NOAUTH Authentication required. ") || !strings.Contains(text, `"vm-7"`) {
		t.Errorf("refused with %q, want the name in the certificate", text)
	}
}

func TestOneConnectionTooManyIsRefused(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{Enter: func(string) (func(), string) { return nil, "1 is open" }}))
	if got := c.receive(); got != "-ERR max number of clients reached: 1 is open" {
		t.Error(got)
	}
}

// A lock that was taken over HTTP excludes clients of Redis, and they cannot change it,
// even if they know what is in its note.
func TestLocksOfHTTPClientsAreNotTouched(t *testing.T) {
	store := newMemory(t)
	if _, err := store.Lock(t.Context(), lockRequest("worker", "job", "me")); err != nil {
		t.Fatal(err)
	}
	c := dial(t, serve(t, store, Options{}))
	c.expect("SET job me NX PX 30000", "(nil)")
	c.expect("GET job", "holdfast uid worker")
	c.expect("DEL job", "-ERR the key \"job\" is locked over HTTP, by \"worker\"…")
	c.expect("DELEX job IFEQ me", "0")
	c.expect("PEXPIRE job 1", "-ERR the key…")
	c.expect("EXISTS job", "1")
}

// A free key may be promised to a request that waits for several keys.
func TestAPromisedKeyIsRefused(t *testing.T) {
	store := newMemory(t)
	if _, err := store.Lock(t.Context(), lockRequest("a", "x", "")); err != nil {
		t.Fatal(err)
	}
	waiting := lockRequest("b", "x", "")
	waiting.Keys = append(waiting.Keys, lockRequest("b", "y", "").Keys...)
	waiting.Wait = waiting.Exp
	go store.Lock(t.Context(), waiting)
	for {
		if state, err := store.Get(t.Context(), "y"); err != nil || len(state.Waiters) > 0 {
			break
		}
	}
	c := dial(t, serve(t, store, Options{}))
	c.expect("SET y 1 NX PX 30000", "(nil)")
	if got := c.eval(`if redis.call("exists", KEYS[1]) == 0 then redis.call("set", KEYS[1], 1, "PX", 9000) return 1 end return 0`, "y", "|"); got != "0" {
		t.Errorf("got %s", got)
	}
	c.expect("SET y 1 PX 30000", "-ERR the key is locked…")
}

// busy is a store in which another client acquires a key just before the first lock request for it.
type busy struct {
	*memory.Store
	once *sync.Once
}

func (b busy) Lock(ctx context.Context, req holdfast.LockRequest) (grant holdfast.Grant, err error) {
	b.once.Do(func() {
		other, _ := b.Store.Lock(ctx, holdfast.LockRequest{UID: "other", Keys: req.Keys, Exp: time.Hour})
		_, err = b.Store.Lock(ctx, req)
		b.Store.Unlock(ctx, holdfast.UnlockRequest{UID: "other", Tokens: other.Tokens})
	})
	if err != nil {
		return grant, err
	}
	return b.Store.Lock(ctx, req)
}

// A key that was free, then held, and is free again, is not promised to anyone.
func TestKeyThatWasTakenInBetween(t *testing.T) {
	for command, want := range map[string]string{"INCR x": "1", "RPUSH x a": "1", "HSET x a 1": "1", "SET x 1": "+OK", "GETSET x 1": "(nil)"} {
		dial(t, serve(t, busy{newMemory(t), new(sync.Once)}, Options{})).expect(command, want)
	}
}
