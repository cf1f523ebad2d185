package httpserver

import (
	"bytes"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
)

// connect connects a client to a server.
func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

// A client can read a response and reset the connection before its kernel has acknowledged the
// data. After a reset, unacknowledged bytes must therefore count as received.
func TestResetDoesNotShowWhatTheClientHasReceived(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux says what was acknowledged")
	}
	client, server := connect(t)
	server.(*net.TCPConn).SetWriteBuffer(1 << 20)
	c := &conn{Conn: server}
	defer c.Close()
	if _, err := c.Write(bytes.Repeat([]byte("x"), 150<<10)); err != nil { // more than the client takes without reading
		t.Fatal(err)
	}
	client.(*net.TCPConn).SetLinger(0)
	client.Close()
	if n, err := c.Read(make([]byte, 16)); err == nil {
		t.Fatalf("read %d bytes", n)
	}
	if acknowledged, _ := hangup.Acknowledged(c); acknowledged == hangup.Sent(c) {
		t.Skip("the client's system has taken everything")
	}
	if got := hangup.Received(c); got != hangup.Sent(c) {
		t.Errorf("%d of %d bytes count as received", got, hangup.Sent(c))
	}
}

// closedInWrite simulates a shutdown during a write. It closes the outer connection after the
// response has been sent, but before Write returns.
type closedInWrite struct {
	net.Conn
	outer *conn
}

func (c closedInWrite) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.outer.Close()
	return n, err
}

// net/http closes idle connections when it shuts down, and the goroutine that serves one closes it again.
func TestGrantIsRevokedOnceAlthoughTheConnectionIsClosedTwice(t *testing.T) {
	write := func(t *testing.T, c *conn, want error) {
		if _, err := c.Write([]byte("an answer")); !errors.Is(err, want) {
			t.Errorf("Write: %v, want %v", err, want)
		}
	}
	for _, test := range []struct {
		name    string
		run     func(t *testing.T, client net.Conn, c *conn, answer func())
		revoked int32
	}{
		{"the client has gone", func(t *testing.T, client net.Conn, c *conn, answer func()) {
			client.Close()
			for deadline := time.Now().Add(10 * time.Second); !hangup.Ended(c); time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("the end of file does not arrive")
				}
			}
			answer()
			write(t, c, nil)
			c.Close()
		}, 1},
		{"closed before the answer", func(t *testing.T, _ net.Conn, c *conn, answer func()) {
			c.Close()
			answer()
			write(t, c, net.ErrClosed)
		}, 1},
		{"closed before the answer is written", func(t *testing.T, _ net.Conn, c *conn, answer func()) {
			answer()
			c.Close()
			write(t, c, net.ErrClosed)
		}, 1},
		{"closed while the answer is written", func(t *testing.T, _ net.Conn, c *conn, answer func()) {
			c.Conn = closedInWrite{c.Conn, c}
			answer()
			write(t, c, nil)
		}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			if runtime.GOOS != "linux" {
				t.Skip("only Linux says what was acknowledged")
			}
			client, server := connect(t)
			var revoked atomic.Int32
			c := &conn{Conn: server, closing: new(sync.WaitGroup)}
			test.run(t, client, c, func() { c.tracker.add(c, func(delivery.Grant) { revoked.Add(1) }, delivery.Grant{UID: "u"}) })
			c.Close()
			began := time.Now()
			c.closing.Wait()
			if took := time.Since(began); took >= hangup.ReceiptTime {
				t.Errorf("the end of the connection took %s", took)
			}
			if got := revoked.Load(); got != test.revoked {
				t.Errorf("revoked %d times, want %d", got, test.revoked)
			}
		})
	}
}
