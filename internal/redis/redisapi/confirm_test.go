package redisapi

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// loseReply reports the grant of keys to store as undelivered.
func loseReply(t *testing.T, store storeapi.Store, keys ...string) {
	t.Helper()
	lock, err := store.Get(t.Context(), keys[0])
	if err != nil || len(lock.Holders) == 0 {
		t.Errorf("got %+v and %v, want a holder", lock, err)
		return
	}
	var tokens []holdfast.Token
	for _, key := range keys {
		tokens = append(tokens, holdfast.Token{Key: key, Version: lock.Holders[0].Version})
	}
	if _, err := store.Revoke(t.Context(), lock.Holders[0].UID, tokens); err != nil {
		t.Error(err)
	}
}

func TestLockThatAReplyHasShownIsNotRevoked(t *testing.T) {
	const (
		lockBoth = "LOCK MINE 600000 0 a b"
		compare  = "EVAL return(redis.call('get',KEYS[1])==ARGV[1]) 1 a "
	)
	for name, open := range everyStore {
		t.Run(name, func(t *testing.T) {
			store := open(t)
			c := dial(t, serve(t, store, Options{}))
			for _, test := range []struct{ acquire, read, keysLeft string }{
				{"SET a MINE NX EX 600", "GET a", "1"},
				{"SET a MINE NX EX 600", "KEYS *", "1"},
				{"HSETNX a MINE 1", "HEXISTS a MINE", "1"},
				{"MSETNX a MINE b MINE", "EXISTS b", "2"},

				{lockBoth, "GET a", "2"},
				{lockBoth, "MGET c b", "2"},
				{lockBoth, "SET a MINE NX GET", "2"},
				{lockBoth, "MULTI; GET a; EXEC", "2"},
				{lockBoth, compare + "MINE", "2"},
				{lockBoth, "EVAL return{err=redis.call('get','a')} 0", "2"},
				{lockBoth, "EVAL error(redis.call('get','a')) 0", "2"},
				{lockBoth, "EVAL return(redis.call('get','a')=='MINE')and(redis.call('del','a'))and(error('mine')) 0", "2"},
				{lockBoth, "EVAL assert((redis.call('get','a')=='MINE')or(redis.call('set','c',1))) 0", "2"},
				{lockBoth, "EVAL redis.call('set','c',redis.call('get','a')) 0", "2"},
				{lockBoth, "EVAL redis.call('publish','c',redis.call('get','a')) 0", "2"},

				{lockBoth, "EXISTS a; PTTL a; KEYS *; WATCH a; UNWATCH", "0"},
				{lockBoth, "SET a other NX; DELEX a IFEQ other", "0"},
				{lockBoth, compare + "other", "0"},
			} {
				for command := range strings.SplitSeq(test.acquire+";"+test.read, ";") {
					c.do(strings.ReplaceAll(command, "MINE", ownValue))
				}
				loseReply(t, store, "a", "b")
				if got := c.do("EXISTS a b"); got != test.keysLeft {
					t.Errorf("%s; %s: %s keys are left, want %s", test.acquire, test.read, got, test.keysLeft)
				}
				c.do("DEL a b c")
			}
		})
	}
}

// interruptedRead is a store that calls afterRead before it returns the result of a read.
type interruptedRead struct {
	storeapi.Store
	afterRead func()
}

func (s interruptedRead) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	defer s.afterRead()
	return s.Store.GetMulti(ctx, keys)
}

func TestLockThatIsRevokedDuringAReadIsNotShown(t *testing.T) {
	for name, open := range everyStore {
		t.Run(name, func(t *testing.T) {
			store := open(t)
			revoke := sync.OnceFunc(func() { loseReply(t, store, "a") })
			c := dial(t, serve(t, interruptedRead{store, revoke}, Options{}))
			c.expect("LOCK "+ownValue+" 600000 0 a", "[…")
			c.expect("GET a", "(nil)")
		})
	}
}

// If such a read started over, a read of many busy keys would never finish.
func TestLockThatIsReleasedDuringAReadIsShown(t *testing.T) {
	for name, open := range everyStore {
		t.Run(name, func(t *testing.T) {
			store := open(t)
			owner := dial(t, serve(t, store, Options{}))
			for _, release := range []string{"DELEX a IFEQ " + ownValue, "DEL a b"} {
				owner.expect("LOCK "+ownValue+" 600000 0 a b", "[…")
				read, released := make(chan struct{}), make(chan struct{})
				c := dial(t, serve(t, interruptedRead{store, sync.OnceFunc(func() { close(read); <-released })}, Options{}))
				c.send(strings.Fields("MGET a b"))
				<-read
				owner.do(release)
				close(released)
				if got, want := c.receive(), "["+ownValue+" "+ownValue+"]"; got != want {
					t.Errorf("%s: got %s, want %s", release, got, want)
				}
				owner.do("DEL b")
			}
		})
	}
}

func TestRedisReadDoesNotConfirmHTTPLock(t *testing.T) {
	store := newMemory(t)
	if _, err := store.Lock(t.Context(), lockRequest("u", "a", "")); err != nil {
		t.Fatal(err)
	}
	c := dial(t, serve(t, store, Options{}))
	c.expect("GET a", valueOfHTTPLock("u"))
	loseReply(t, store, "a")
	c.expect("GET a", "(nil)")
}

// callCounter is a store that counts its listings and transactions.
type callCounter struct {
	storeapi.Store
	calls atomic.Int32
}

func (s *callCounter) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	s.calls.Add(1)
	return s.Store.List(ctx, req)
}

func (s *callCounter) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	s.calls.Add(1)
	return s.Store.Transact(ctx, t)
}

// A read may have to start over if one of its locks ends before the confirmation. A call for each lock
// would make that much more likely.
func TestReadConfirmsAllLocksInOneCall(t *testing.T) {
	store := &callCounter{Store: newMemory(t)}
	c := dial(t, serve(t, store, Options{}))
	for i := range 3 {
		c.expect(fmt.Sprintf("LOCK %s%d 600000 0 k%d", ownValue, i, i), "[…")
	}
	c.expect("MGET k0 k1 k2", "["+ownValue+"…")
	if got := store.calls.Load(); got != 1 {
		t.Errorf("the confirmation took %d calls, want 1", got)
	}
}

// failedTransactions is a store whose transactions all have an unknown outcome.
type failedTransactions struct{ storeapi.Store }

func (failedTransactions) Transact(context.Context, storeapi.Transaction) (storeapi.TransactionResult, error) {
	return storeapi.TransactionResult{}, holdfast.Unknown(holdfast.Unavailable(nil, "the leader has changed"))
}

func TestLockIsNotShownIfItsConfirmationFails(t *testing.T) {
	c := dial(t, serve(t, failedTransactions{newMemory(t)}, Options{}))
	c.expect("LOCK "+ownValue+" 600000 0 a", "[…")
	c.expect("GET a", "-TRYAGAIN…")
}
