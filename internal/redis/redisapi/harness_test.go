package redisapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
)

// serve starts a server for service, and returns its address.
func serve(t testing.TB, service storeapi.Store, options Options) string {
	t.Helper()
	return listen(t, New(service, options))
}

// listen starts a server, and returns its address.
func listen(t testing.TB, s *Server) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tracked, err := NewTracker().Track(l)
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, s, tracked)
}

// serveOn starts a server on a listener, and returns its address.
func serveOn(t testing.TB, s *Server, l net.Listener) string {
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return l.Addr().String()
}

// accessTo returns the access of a client that is not connected.
func accessTo(s *Server) *access { return newSession(s, 1, &net.TCPAddr{}, "").access }

func newMemory(t testing.TB) *memory.Store {
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	return store
}

// testClient is a minimal Redis client that returns each reply as a string.
type testClient struct {
	t      testing.TB
	conn   net.Conn
	lines  *bufio.Reader
	opened time.Time
}

func dial(t testing.TB, address string) *testClient {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &testClient{t, conn, bufio.NewReader(conn), time.Now()}
}

// send sends commands in a single write. Each command is a list of words.
func (c *testClient) send(commands ...[]string) {
	c.t.Helper()
	var b strings.Builder
	for _, words := range commands {
		fmt.Fprintf(&b, "*%d\r\n", len(words))
		for _, word := range words {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	if _, err := io.WriteString(c.conn, b.String()); err != nil {
		c.t.Fatal(err)
	}
}

// receive reads one reply. It formats an array in brackets, and a RESP3 set in braces.
func (c *testClient) receive() string {
	c.t.Helper()
	c.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	line, err := c.lines.ReadString('\n')
	if err != nil {
		c.t.Fatalf("no answer: %v", err)
	}
	line = strings.TrimSuffix(line, "\r\n")
	var n int
	fmt.Sscan(line[1:], &n)
	switch line[0] {
	case '$':
		if n < 0 {
			return "(nil)"
		}
		text := make([]byte, n+2)
		if _, err := io.ReadFull(c.lines, text); err != nil {
			c.t.Fatal(err)
		}
		return string(text[:n])
	case '_':
		return "(nil)"
	case '%':
		n *= 2
		fallthrough
	case '*', '~', '>':
		if n < 0 {
			return "(no list)"
		}
		all := make([]string, n)
		for i := range all {
			all[i] = c.receive()
		}
		if line[0] == '~' {
			return "{" + strings.Join(all, " ") + "}"
		}
		return "[" + strings.Join(all, " ") + "]"
	case ':':
		return line[1:]
	}
	return line // a status or an error
}

// do splits command at white space, sends it, and returns the reply.
func (c *testClient) do(command string) string {
	c.t.Helper()
	c.send(strings.Fields(command))
	return c.receive()
}

// expect sends command and checks the reply. If want ends in "…", only the part before it must
// match. The reply to TTL may be lower than want by the age of the connection.
func (c *testClient) expect(command, want string) {
	c.t.Helper()
	got := c.do(command)
	if ttl, err := strconv.Atoi(want); err == nil && ttl > 0 && strings.HasPrefix(command, "TTL ") {
		least := max(0, ttl-int(time.Since(c.opened).Seconds()+0.6)) // replies are rounded
		if left, err := strconv.Atoi(got); err != nil || left < least || left > ttl {
			c.t.Errorf("%s: got %s, want %d to %d", command, got, least, ttl)
		}
		return
	}
	begin, open := strings.CutSuffix(want, "…")
	if got != want && !(open && strings.HasPrefix(got, begin)) {
		c.t.Errorf("%s: got %s, want %s", command, got, want)
	}
}

// lockRequest returns a request such as an HTTP client would send.
func lockRequest(uid, key, note string) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Minute, Note: note}
}
