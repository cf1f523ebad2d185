package stalled

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"holdfast/internal/platform/hangup"
)

// StartHandshake connects to l and sends a TLS ClientHello, but never continues the handshake.
func StartHandshake(t testing.TB, l net.Listener) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	if err := tls.Client(writeOnly{c}, &tls.Config{ServerName: "stalled"}).Handshake(); err != io.EOF {
		t.Fatalf("sending a ClientHello: %v", err)
	}
	return c.(*net.TCPConn)
}

type writeOnly struct{ net.Conn }

func (writeOnly) Read([]byte) (int, error) { return 0, io.EOF }

// WantAbandonedHandshakeSkipped checks that a server does no work for a client that gave up its TLS
// handshake during a stall. The start function must start that server in the background.
func WantAbandonedHandshakeSkipped(t *testing.T, start func(net.Listener, *tls.Config)) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports a disconnect while there is unread input")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client := StartHandshake(t, l)
	client.CloseWrite()
	start(afterHangup{l}, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		t.Error("the server continued the handshake, want it to be skipped")
		return nil, nil
	}})
	if _, err := io.ReadAll(client); err != nil {
		t.Errorf("got %v, want the server to close the connection", err)
	}
}

// afterHangup is a listener that returns each connection only after its client has closed it.
type afterHangup struct{ net.Listener }

func (l afterHangup) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	for started := time.Now(); err == nil && !hangup.Ended(c) && time.Since(started) < 10*time.Second; {
		time.Sleep(time.Millisecond)
	}
	return c, err
}
