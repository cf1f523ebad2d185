package redisapi

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/redistest"
)

// subscriptionEndings lists the ways in which a client ends its subscription to the channel "news".
// The commands of an ending are sent as one pipeline, and replies holds the start of each reply.
var subscriptionEndings = []struct {
	protocol, subscribe string
	commands, replies   []string
}{
	{"2", "SUBSCRIBE news", []string{"UNSUBSCRIBE"}, []string{"[unsubscribe news 0]"}},
	{"2", "SUBSCRIBE news", []string{"UNSUBSCRIBE news", "GET free"}, []string{"[unsubscribe news 0]", "(nil)"}},
	{"2", "SUBSCRIBE news", []string{"PING", "UNSUBSCRIBE", "SUBSCRIBE other"}, []string{"[pong ]", "[unsubscribe news 0]", "[subscribe other 1]"}},
	{"2", "PSUBSCRIBE n*", []string{"PUNSUBSCRIBE"}, []string{"[punsubscribe n* 0]"}},
	{"2", "SUBSCRIBE news", []string{"RESET", "SUBSCRIBE other"}, []string{"+RESET", "[subscribe other 1]"}},
	{"2", "SUBSCRIBE news", []string{"QUIT"}, []string{"+OK"}},
	{"3", "SUBSCRIBE news", []string{"UNSUBSCRIBE", "BLPOP empty 0.001"}, []string{"[unsubscribe news 0]", "(nil)"}},
	{"3", "PSUBSCRIBE n*", []string{"GET free", "PUNSUBSCRIBE n*"}, []string{"(nil)", "[punsubscribe n* 0]"}},
	{"3", "SUBSCRIBE news", []string{"MULTI", "RESET", "SUBSCRIBE other"}, []string{"+OK", "+RESET", "[subscribe other 1]"}},
	{"3", "SUBSCRIBE news", []string{"MULTI", "QUIT"}, []string{"+OK", "+OK"}},
}

// dialUnbuffered connects to s without socket buffers, so that each side's write blocks until the
// other side reads.
func dialUnbuffered(t *testing.T, s *Server) *testClient {
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	near.SetDeadline(time.Now().Add(time.Minute))
	s.serveConn(far)
	return &testClient{t, near, bufio.NewReader(near), time.Now()}
}

// fillQueue publishes messages on the channel "news" until the queue of the subscriber c is full,
// and returns their number. The server is then blocked in the write of the first message.
func fillQueue(t *testing.T, s *Server, c *testClient) int {
	t.Helper()
	news := message{channel: "news", text: "hello"}
	s.broker.deliver(news)
	first := make([]byte, 1)
	if _, err := c.conn.Read(first); err != nil {
		t.Fatal(err)
	}
	c.lines = bufio.NewReader(io.MultiReader(bytes.NewReader(first), c.conn))
	for range maxUndelivered {
		s.broker.deliver(news)
	}
	return 1 + maxUndelivered
}

func (c *testClient) sendPipeline(commands []string) {
	c.t.Helper()
	var pipeline [][]string
	for _, command := range commands {
		pipeline = append(pipeline, strings.Fields(command))
	}
	c.send(pipeline...)
}

// Clients stop reading messages at the reply that ends a subscription. They would take a later
// message for the reply to their next command.
func TestMessagesPrecedeTheEndOfTheirSubscription(t *testing.T) {
	for _, ending := range subscriptionEndings {
		t.Run("RESP"+ending.protocol+" "+strings.Join(ending.commands, ","), func(t *testing.T) {
			s := New(newMemory(t), Options{})
			listen(t, s)
			c := dialUnbuffered(t, s)
			c.expect("HELLO "+ending.protocol, "[server…")
			c.expect(ending.subscribe, "[…")
			messages := fillQueue(t, s, c)
			c.sendPipeline(ending.commands)
			for i := range messages {
				if got := c.receive(); !strings.HasSuffix(got, " news hello]") {
					t.Fatalf("got %s after %d messages, want all %d messages first", got, i, messages)
				}
			}
			for _, want := range ending.replies {
				if got := c.receive(); !strings.HasPrefix(got, want) {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
		})
	}
}

// A client may send a long pipeline before it reads anything.
func TestCommandsRunAfterUnsubscribeWithUnreadMessages(t *testing.T) {
	s := New(newMemory(t), Options{})
	other := dial(t, listen(t, s))
	c := dialUnbuffered(t, s)
	c.expect("SUBSCRIBE news", "[subscribe news 1]")
	fillQueue(t, s, c)
	c.send([]string{"UNSUBSCRIBE"})
	c.send([]string{"SET", "job", "mine", "EX", "600"})
	redistest.Eventually(t, "the command after UNSUBSCRIBE has run", func() bool { return other.do("GET job") == "mine" })
}

// These servers have no watchdog, so UNSUBSCRIBE waits for its messages until the connection ends.
func TestConnectionEndsWhileUnsubscribeWaits(t *testing.T) {
	for name, end := range map[string]func(*Server, *testClient){
		"the client disconnects": func(_ *Server, c *testClient) { c.conn.Close() },
		"the queue overflows":    func(s *Server, _ *testClient) { s.broker.deliver(message{channel: "other"}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := New(newMemory(t), Options{})
			c := dialUnbuffered(t, s)
			c.expect("SUBSCRIBE news", "[subscribe news 1]")
			c.expect("SUBSCRIBE other", "[subscribe other 2]")
			fillQueue(t, s, c)
			c.send([]string{"UNSUBSCRIBE", "news"})
			redistest.Eventually(t, "the subscription has ended", func() bool { return s.broker.subscribers("news") == 0 })
			end(s, c)
			redistest.Eventually(t, "the server has dropped the connection", func() bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return len(s.connections) == 0
			})
			if err := s.Shutdown(t.Context()); err != nil {
				t.Errorf("shutdown: %v", err)
			}
		})
	}
}
