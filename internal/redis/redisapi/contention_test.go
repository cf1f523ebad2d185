package redisapi

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/bubble"
)

// distantStore is one server's view of a shared store. Its reads, commits and announcements take
// the given latency.
type distantStore struct {
	storeapi.Store
	latency time.Duration
	all     *[]*distantStore
	handler func(context.Context, []byte) bool
}

func (s *distantStore) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	defer time.Sleep(s.latency)
	return s.Store.GetMulti(ctx, keys)
}

func (s *distantStore) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	time.Sleep(s.latency)
	return s.Store.Transact(ctx, t)
}

func (s *distantStore) OnAnnouncement(handler func(context.Context, []byte) bool) bool {
	s.handler = handler
	return true
}

func (s *distantStore) Announce(ctx context.Context, message []byte) bool {
	time.Sleep(s.latency / 2)
	for _, other := range *s.all {
		if other != s {
			other.handler(ctx, message)
		}
	}
	return false
}

// runCommand runs a command in a session that has no connection.
func runCommand(s *session, command string) reply {
	return s.prepare(strings.Fields(command)).run()
}

func TestServersShareABusyKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		shared := newMemory(t)
		var stores []*distantStore
		var sessions []*session
		for _, micros := range []time.Duration{1000, 1510, 1730} {
			store := &distantStore{Store: shared, latency: micros * time.Microsecond, all: &stores}
			stores = append(stores, store)
			sessions = append(sessions, newSession(New(store, Options{}), 1, &net.TCPAddr{}, ""))
		}
		runCommand(sessions[0], "SET readers 0 EX 600")
		turns := make([]int, len(sessions))
		var clients sync.WaitGroup
		for i, s := range sessions {
			clients.Go(func() {
				for began := time.Now(); time.Since(began) < 2*time.Second; turns[i]++ {
					if result := runCommand(s, "INCR readers"); outcomeOf(result) != outcomeOK {
						t.Errorf("INCR at server %d: got %v, want a number", i, result)
					}
				}
			})
		}
		clients.Wait()
		t.Log("turns per server:", turns)
		if slices.Max(turns) > 4*slices.Min(turns) {
			t.Errorf("turns per server: got %v, want them within a factor of 4", turns)
		}
		time.Sleep(2 * maxPriority)
		p := &sessions[0].server.broker.priorities
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.until) > 0 {
			t.Errorf("priorities of an idle server: got %v, want none", p.until)
		}
	})
}

// conflictingStore reports a conflict for every transaction until the given time.
type conflictingStore struct {
	storeapi.Store
	until time.Time
}

func (s conflictingStore) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	if time.Now().Before(s.until) {
		t.Changes[0].Note += " and another reader"
	}
	return s.Store.Transact(ctx, t)
}

func TestRetriesAfterConflicts(t *testing.T) {
	disconnect := func(s *session) { s.hangUp(errDisconnected) }
	for _, test := range []struct {
		name, command string
		conflicts     time.Duration
		afterASecond  func(*session)
		want          reply
		took          time.Duration
	}{
		{"continue", "HSET readers b 1", 5 * time.Second, nil, int64(1), 5 * time.Second},
		{"are bounded", "HSET readers b 1", time.Hour, nil, errContention, contentionTimeout},
		{"stop at shutdown", "HSET readers b 1", time.Hour, func(s *session) { s.server.stop() }, errContention, time.Second},
		{"of an acquisition stop at a disconnect", "HSET readers b 1", time.Hour, disconnect, toErrorReply(errDisconnected), time.Second},
		{"of a release outlast a disconnect", "HDEL readers a", 5 * time.Second, disconnect, int64(1), 5 * time.Second},
		{"do not delay SET NX", "SET readers b NX", time.Hour, nil, nil, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				began := time.Now()
				s := newSession(New(conflictingStore{newMemory(t), began.Add(test.conflicts)}, Options{}), 1, &net.TCPAddr{}, "")
				runCommand(s, "HSET readers a 1")
				if test.afterASecond != nil {
					time.AfterFunc(time.Second, func() { test.afterASecond(s) })
				}
				got := runCommand(s, test.command)
				if took := time.Since(began); got != test.want || (took-test.took).Abs() > maxRetryPause {
					t.Errorf("got %v after %v, want %v after %v", got, took, test.want, test.took)
				}
			})
		})
	}
}

func TestPriorityDelaysOnlyChangesOfItsKey(t *testing.T) {
	for command, want := range map[string]time.Duration{
		"INCR busy": maxPriority, "SET busy 2 NX": 0, "GET busy": 0, "DELIFEQ busy 2": 0, "DEL other": 0,
	} {
		bubble.Test(t, func(t *testing.T) {
			s := newSession(New(&distantStore{Store: newMemory(t)}, Options{}), 1, &net.TCPAddr{}, "")
			runCommand(s, "MSET busy 1 other 1")
			s.server.broker.priorities.receive("busy", "1h")
			began := time.Now()
			runCommand(s, command)
			if took := time.Since(began); took != want {
				t.Errorf("%s took %v, want %v", command, took, want)
			}
		})
	}
}

// The last command of each queue would wait for at least 10 s.
func TestOnlyWritersExtendTheWaitForABusyKey(t *testing.T) {
	for command, wantLong := range map[string]bool{"INCR busy": true, "EVAL return(redis.call('exists',KEYS[1])) 1 busy": false} {
		bubble.Test(t, func(t *testing.T) {
			var stores []*distantStore
			server := New(&distantStore{Store: newMemory(t), latency: 100 * time.Millisecond, all: &stores}, Options{})
			runCommand(newSession(server, 1, &net.TCPAddr{}, ""), "SET busy 0 EX 600")
			began := time.Now()
			var clients sync.WaitGroup
			for range 100 {
				clients.Go(func() {
					if result := runCommand(newSession(server, 1, &net.TCPAddr{}, ""), command); outcomeOf(result) != outcomeOK {
						t.Errorf("%s: got %v, want a number", command, result)
					}
				})
			}
			clients.Wait()
			if took := time.Since(began); (took > 2*latchTimeout) != wantLong {
				t.Errorf("%s: the queue took %v; want more than %v: %v", command, took, 2*latchTimeout, wantLong)
			}
		})
	}
}
