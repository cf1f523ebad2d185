package redisapi

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/platform/hangup"
)

// Each client closes only its sending side, so that the test can see the reply.
func TestBlockingPopOfClientThatDisconnects(t *testing.T) {
	for command, want := range map[string]string{
		"BLPOP signal 30":            "[signal first]",
		"BRPOP other signal 30":      "[signal first]",
		"BRPOPLPUSH signal taken 30": "first",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			store := newMemory(t)
			// The waiter's server receives no notification from the pusher's server, so it reads only
			// for the first attempt and for each poll.
			pusher := dial(t, serve(t, store, Options{}))
			pauses := make(chan chan struct{})
			s := New(interruptedRead{store, func() {
				select {
				case resume := <-pauses:
					<-resume
				case <-t.Context().Done():
				}
			}}, Options{halfClosedTime: time.Hour})
			address := listen(t, s)
			// duringAttempt calls do after the next read of the waiter's server, and before its commit.
			duringAttempt := func(do func()) {
				resume := make(chan struct{})
				defer close(resume)
				select {
				case pauses <- resume:
					do()
				case <-time.After(10 * time.Second):
					t.Fatal("the server made no attempt within 10 s")
				}
			}
			disconnect := func(client *testClient) {
				closeWrite(t, client.conn)
				eventually(t, "the disconnect did not reach the server", func() bool { return hasEnded(s, client) })
			}

			// A client that never had to wait receives the element, as it would from LPOP.
			pusher.expect("RPUSH signal first", "1")
			early := dial(t, address)
			early.send(strings.Fields(command))
			duringAttempt(func() { disconnect(early) })
			if got := early.receive(); got != want {
				t.Errorf("the client that did not wait received %s, want %s", got, want)
			}
			pusher.do("DEL taken")

			blocked := dial(t, address)
			blocked.send(strings.Fields(command))
			duringAttempt(func() { pusher.expect("RPUSH signal second", "1") })
			duringAttempt(func() { disconnect(blocked) })
			if got := blocked.receive(); got != "(no list)" {
				t.Errorf("the blocked client received %s after its disconnect, want a null reply", got)
			}
			pusher.expect("LRANGE signal 0 -1", "[second]")
			pusher.expect("EXISTS taken", "0")
		})
	}
}

// hasEnded reports whether the disconnect of client has reached its socket in s.
func hasEnded(s *Server, client *testClient) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.connections {
		if c.outbox.RemoteAddr().String() == client.conn.LocalAddr().String() {
			return hangup.Ended(c.outbox)
		}
	}
	return false
}
