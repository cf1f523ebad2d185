package redisapi

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

// queue is a server in virtual time, whose clients send commands without a network.
type queue struct {
	t      *testing.T
	store  *memory.Store
	server *Server
}

func inQueue(t *testing.T, run func(q *queue)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		q := &queue{t, store, New(store, Options{})}
		run(q)
		if err := q.server.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		store.Close()
	})
}

func (q *queue) client() *session { return newSession(q.server, 1, &net.TCPAddr{}, "") }

// do runs a command on a new connection.
func (q *queue) do(format string, args ...any) reply {
	return send(q.client(), fmt.Sprintf(format, args...))
}

func send(s *session, command string) reply {
	j := s.prepare(strings.Fields(command))
	if j.run != nil {
		j.reply = j.run()
	}
	return j.reply
}

// later starts a command, and returns a function that waits for its reply.
func (q *queue) later(format string, args ...any) func() reply {
	result := make(chan reply, 1)
	go func() { result <- q.do(format, args...) }()
	synctest.Wait()
	return func() reply { return <-result }
}

const ( // owners
	anna = "anna-0123456789abcdef"
	ben  = "ben-0123456789abcdef"
	cleo = "cleo-0123456789abcdef"
)

func (q *queue) wantLocked(who string, result reply, keys int) {
	q.t.Helper()
	if versions, ok := result.(list); !ok || len(versions) != keys {
		q.t.Errorf("%s got %v, want %d versions", who, result, keys)
	}
}

func TestLockWaitsInTheQueue(t *testing.T) {
	inQueue(t, func(q *queue) {
		first := q.do("LOCK %s 60000 0 a b", anna)
		q.wantLocked("Anna", first, 2)
		if again := q.do("LOCK %s 60000 0 a b", anna); fmt.Sprint(again) != fmt.Sprint(first) {
			t.Errorf("the same command returned %v, then %v", first, again)
		}
		if result := q.do("LOCK %s 60000 10000 c b", ben); result != nil {
			t.Errorf("Ben got %v, want nil", result)
		}
		time.Sleep(keepPosition + time.Millisecond)
		if result := q.do("SET c x NX PX 1000"); result != ok {
			t.Errorf("after Ben's wait, c is not free: %v", result)
		}
		benWaits := q.later("LOCK %s 60000 50000 b", ben)
		overHTTP := make(chan error, 1)
		go func() {
			_, err := q.store.Lock(q.t.Context(), holdfast.LockRequest{UID: "http", Keys: holdfast.Keys("b"), Exp: time.Second, Wait: time.Hour})
			overHTTP <- err
		}()
		synctest.Wait()
		if result := q.do("DELEX b IFEQ %s", anna); result != int64(1) {
			t.Errorf("Anna's release returned %v", result)
		}
		q.wantLocked("Ben", benWaits(), 1)
		if len(overHTTP) > 0 {
			t.Error("the request over HTTP passed Ben in the queue")
		}
		q.do("DELEX b IFEQ %s", ben)
		if err := <-overHTTP; err != nil {
			t.Error(err)
		}
	})
}

// The owner of the key dies while Ben waits.
func TestLockIsGrantedWhenTheHoldExpires(t *testing.T) {
	inQueue(t, func(q *queue) {
		q.do("LOCK %s 60000 0 a", anna)
		began := time.Now()
		q.wantLocked("Ben", q.do("LOCK %s 60000 3600000 a", ben), 1)
		if waited := time.Since(began); waited < time.Minute || waited > time.Minute+time.Second {
			t.Errorf("Ben waited for %v, want a minute", waited)
		}
	})
}

func TestRepeatedLockKeepsItsPosition(t *testing.T) {
	inQueue(t, func(q *queue) {
		q.do("LOCK %s 60000 0 a", anna)
		for round := range 5 {
			if result := q.do("LOCK %s 60000 400 a", ben); result != nil {
				t.Fatalf("Ben got %v, want nil", result)
			}
			if round == 0 {
				defer q.later("LOCK %s 60000 60000 a", cleo)()
			}
			time.Sleep(900 * time.Millisecond)
		}
		benWaits := q.later("LOCK %s 60000 400 a", ben)
		q.do("DELEX a IFEQ %s", anna)
		q.wantLocked("Ben", benWaits(), 1)
		time.Sleep(2 * keepPosition)
		if result := q.do("GET a"); result != ben {
			t.Errorf("later, the key belongs to %v, want Ben", result)
		}
		q.do("DELEX a IFEQ %s", ben)
	})
}

func TestKeyGoesToTheNextOwnerWhileAClientIsAway(t *testing.T) {
	for name, leave := range map[string]func(q *queue){
		"after its wait": func(q *queue) { q.do("LOCK %s 60000 400 a", ben) },
		"disconnected": func(q *queue) {
			client := q.client()
			go send(client, "LOCK "+ben+" 60000 60000 a")
			synctest.Wait()
			client.hangUp(errDisconnected)
			synctest.Wait()
		},
	} {
		inQueue(t, func(q *queue) {
			q.do("LOCK %s 60000 0 a", anna)
			leave(q)
			cleoWaits := q.later("LOCK %s 60000 60000 a", cleo)
			began := time.Now()
			q.do("DELEX a IFEQ %s", anna)
			q.wantLocked("Cleo", cleoWaits(), 1)
			if waited := time.Since(began); waited > 0 {
				t.Errorf("%s: Cleo got the key after %v, want at once", name, waited)
			}
		})
	}
}

func TestAbandonedLockLeavesTheQueue(t *testing.T) {
	inQueue(t, func(q *queue) {
		q.do("LOCK %s 60000 0 a", anna)
		q.do("LOCK %s 60000 400 a", ben)
		time.Sleep(keepPosition + time.Millisecond)
		if lock, err := q.store.Get(q.t.Context(), "a"); err != nil || len(lock.Waiters) != 0 {
			t.Errorf("%v, %v: want no waiters", lock, err)
		}
	})
}

func TestShutdownEndsWaitingLocks(t *testing.T) {
	inQueue(t, func(q *queue) {
		q.do("LOCK %s 60000 0 a", anna)
		waits := q.later("LOCK %s 60000 60000 a", ben)
		began := time.Now()
		if err := q.server.Shutdown(q.t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("the shutdown took %v: %v", time.Since(began), err)
		}
		if result := fmt.Sprint(waits()); !strings.HasPrefix(result, "TRYAGAIN ") {
			t.Errorf("got %s, want TRYAGAIN", result)
		}
	})
}

func TestInvalidLocksAreRefused(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		LOCK 0123456789abcde 1000 0 a   → -ERR the value names the owner…
		LOCK 0123456789abcdef 0 0 a     → -ERR invalid expire time in 'lock' command
		LOCK 0123456789abcdef 1000 -1 a → -ERR timeout is negative
		LOCK 0123456789abcdef 1000 x a  → -ERR value is not an integer or out of range
		LOCK 0123456789abcdef 1000 0    → -ERR wrong number of arguments for 'lock' command
		MULTI                           → +OK
		LOCK 0123456789abcdef 1000 0 a  → -ERR LOCK inside MULTI is not allowed: send it alone…
		EXEC                            → -EXECABORT…`)
}

func TestAnswersDoNotWaitForALockBehindThem(t *testing.T) {
	for _, nonBlocking := range []bool{false, true} {
		address := serve(t, newMemory(t), Options{NonBlocking: nonBlocking})
		c, other := dial(t, address), dial(t, address)
		other.expect("SET a "+anna+" NX PX 60000", "+OK")
		c.send([]string{"PING"}, []string{"LOCK", ben, "60000", "60000", "a"}, []string{"GET", "a"})
		if got := c.receive(); got != "+PONG" {
			t.Errorf("got %s, want +PONG", got)
		}
		other.expect("DEL a", "1")
		if got := c.receive(); !strings.HasPrefix(got, "[") {
			t.Errorf("got %s, want a version", got)
		}
		if got := c.receive(); got != ben {
			t.Errorf("got %s, want %s", got, ben)
		}
	}
}
