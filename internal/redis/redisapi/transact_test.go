package redisapi

import (
	"context"
	"sync"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// overtaken is a store that calls a function before its first change of a held lock.
type overtaken struct {
	storeapi.Store
	once sync.Once
	by   func()
}

func (s *overtaken) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	s.once.Do(s.by)
	return s.Store.Unlock(ctx, req)
}

func (s *overtaken) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	s.once.Do(s.by)
	return s.Store.Transact(ctx, t)
}

// twoServers returns the stores of two servers of one service.
var twoServers = map[string]func(t *testing.T) (one, other storeapi.Store){
	"disk": func(t *testing.T) (one, other storeapi.Store) {
		store := newDisk(t)
		return store, store
	},
	"Redis": func(t *testing.T) (one, other storeapi.Store) {
		backend := redistest.Start(t)
		return newOverRedis(t, backend), newOverRedis(t, backend)
	},
}

// What a release depends on may change at another server after it was read. Then the release has to look again.
func TestReleaseComparesAllKeysThatWereRead(t *testing.T) {
	const releaseIfOther = `if redis.call("exists", KEYS[2]) == 1 then return redis.call("del", KEYS[1]) end return 0`
	for name, open := range twoServers {
		t.Run(name, func(t *testing.T) {
			one, other := open(t)
			second := dial(t, serve(t, other, Options{}))
			for _, test := range []struct {
				name               string
				prepare            []string // at the first server
				release, overtaker []string
				want, left         string
			}{
				{
					"script", nil, []string{"EVAL", releaseIfOther, "2", "a", "b"}, []string{"EVAL", releaseIfOther, "2", "b", "a"},
					"0", "[1 (nil)]",
				},
				{"WATCH", []string{"WATCH b", "MULTI", "DEL a"}, []string{"EXEC"}, []string{"DEL", "b"}, "(no list)", "[1 (nil)]"},
				{"several releases", nil, []string{"DEL", "a", "b"}, []string{"DEL", "b"}, "1", "[(nil) (nil)]"},
			} {
				t.Run(test.name, func(t *testing.T) {
					store := &overtaken{Store: one, by: func() {
						second.send(test.overtaker)
						if got := second.receive(); got != "1" {
							t.Errorf("%s at the second server: got %s", test.overtaker, got)
						}
					}}
					first := dial(t, serve(t, store, Options{}))
					second.expect("SET a 1 NX PX 60000", "+OK")
					second.expect("SET b 2 NX PX 60000", "+OK")
					for _, command := range test.prepare {
						first.do(command)
					}
					first.send(test.release)
					if got := first.receive(); got != test.want {
						t.Errorf("%s at the first server: got %s, want %s", test.release, got, test.want)
					}
					second.expect("MGET a b", test.left)
					second.do("DEL a b")
				})
			}
		})
	}
}
