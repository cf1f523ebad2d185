package redisstore

import (
	"cmp"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/stores/redisconn"
	"holdfast/internal/test/redistest"
)

// openStore is New with a default timeout that outlasts a stall of the machine. A test that waits for
// Options.Timeout to pass sets a short one, for example with shortTimeouts.
func openStore(ctx context.Context, options Options) (*Store, error) {
	options.Timeout = cmp.Or(options.Timeout, time.Minute)
	return New(ctx, options)
}

func openOver(t testing.TB, url string) *Store {
	t.Helper()
	s, err := openStore(t.Context(), Options{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// openWithTimeout opens a ready store for a test that waits for the timeout to pass.
func openWithTimeout(t testing.TB, url string, timeout time.Duration) *Store {
	t.Helper()
	s, err := openStore(t.Context(), Options{URL: url, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	awaitReady(t, s)
	return s
}

// shortTimeouts returns options with which a store notices faults quickly.
func shortTimeouts(url string) Options {
	return Options{URL: url, Timeout: time.Second, GracePeriod: 2 * time.Second}
}

func openQuick(t testing.TB, url string) *Store {
	t.Helper()
	s := openKillable(t, url)
	t.Cleanup(func() { s.Close() })
	return s
}

// openKillable opens a ready store that the test ends with kill instead of Close.
func openKillable(t testing.TB, url string) *Store {
	t.Helper()
	s := openWithoutWaiting(t, url)
	awaitReady(t, s)
	return s
}

// awaitReady waits until s is ready. On a busy machine, the first connection can take longer than
// the timeout in shortTimeouts, and New then returns a store that is still connecting.
func awaitReady(t testing.TB, s *Store) {
	t.Helper()
	redistest.Eventually(t, "the store is ready", func() bool { return s.Ready(t.Context()) == nil })
}

// openWithoutWaiting opens a store that may not be ready. The caller must close it.
func openWithoutWaiting(t testing.TB, url string) *Store {
	t.Helper()
	s, err := openStore(t.Context(), shortTimeouts(url))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// withoutBackground returns a store that sends no heartbeat and receives no message.
func withoutBackground(t testing.TB, server *redistest.Server, scripts *scripts, id string) *Store {
	t.Helper()
	return newStore(Options{Prefix: "holdfast", Timeout: time.Minute}, connect(t, server), scripts, id)
}

func connect(t testing.TB, server *redistest.Server) *redisconn.Conn {
	t.Helper()
	conn, err := redisconn.New(server.URL(), time.Minute)
	if err == nil {
		err = conn.Connect(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// runLock runs the lock script with args.
func runLock(s *Store, args []string) ([]rueidis.RedisMessage, error) {
	message, err := s.runAny(context.Background(), s.scripts.lock, args)
	if err != nil {
		return nil, err
	}
	return lockReply(message)
}

func lock(t testing.TB, s *Store, uid, key string, exp time.Duration) holdfast.Token {
	t.Helper()
	grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: exp})
	if err != nil {
		t.Fatal(err)
	}
	return grant.Tokens[0]
}

// startWaiting starts a request that has to wait, and returns a channel that receives its result.
func startWaiting(t testing.TB, s *Store, uid, key string) <-chan error {
	t.Helper()
	reply := make(chan error, 1)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Minute, Wait: time.Minute})
		reply <- err
	}()
	redistest.Eventually(t, uid+" waits", func() bool { return isQueued(t, s, uid, key) && s.hasPosition(uid) })
	return reply
}

// hasPosition reports whether the store has a queue position of this owner.
func (s *Store) hasPosition(uid string) bool {
	s.waiters.mu.Lock()
	defer s.waiters.mu.Unlock()
	for _, w := range s.waiters.byTicket {
		if w.uid == uid && w.position != "" {
			return true
		}
	}
	return false
}

func isQueued(t testing.TB, s *Store, uid, key string) bool {
	state, err := s.Get(t.Context(), key)
	if err != nil {
		return false
	}
	for _, w := range state.Waiters {
		if w.UID == uid {
			return true
		}
	}
	return false
}

func unlock(t testing.TB, s *Store, uid string, token holdfast.Token) {
	t.Helper()
	keys, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}})
	if err != nil || len(keys) != 1 {
		t.Fatalf("unlock %v of %s: got %v, %v, want the key", token, uid, keys, err)
	}
}

// wantGrant waits for the result of a request, and fails the test unless it is a grant.
func wantGrant(t testing.TB, what string, reply <-chan error) {
	t.Helper()
	select {
	case err := <-reply:
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	case <-time.After(20 * time.Second):
		t.Fatalf("%s: no answer after 20s", what)
	}
}

// wantUnavailable locks a key, and checks that the call fails with CodeUnavailable in time.
func wantUnavailable(t testing.TB, s *Store) *holdfast.Error {
	t.Helper()
	began := time.Now()
	_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("any")})
	if took := time.Since(began); took > 5*s.options.Timeout {
		t.Errorf("the answer took %v, want %v at most", took, 5*s.options.Timeout)
	}
	e, ok := errors.AsType[*holdfast.Error](err)
	if !ok || e.Code != holdfast.CodeUnavailable {
		t.Fatalf("answer: %v; want unavailable", err)
	}
	return e
}

// kill stops the store as SIGKILL would: it sends nothing more to Redis, and its waiters get no
// response.
func (s *Store) kill() {
	s.stop()
	s.background.Wait()
	s.conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unavailable = redisconn.ErrNotReached
}

// slowProxy forwards connections to a server, and delays both commands and replies.
func slowProxy(t testing.TB, to string, requests, answers time.Duration) (addr string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil {
				from.Close()
				continue
			}
			go forward(there, from, requests)
			go forward(from, there, answers)
		}
	}()
	return listener.Addr().String()
}

func forward(to, from net.Conn, delay time.Duration) {
	defer to.Close()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		time.Sleep(delay)
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
