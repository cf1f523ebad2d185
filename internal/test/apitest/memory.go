package apitest

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/memnet"
)

// MemoryServer is a running server with in-memory connections, which makes it usable in a
// testing/synctest bubble.
type MemoryServer struct {
	t        testing.TB
	listener *memnet.Listener
	server   *httpserver.Server
	done     chan error
}

// ServeInMemory starts server on an in-memory listener. The test must call Stop.
func ServeInMemory(t testing.TB, server *httpserver.Server) *MemoryServer {
	m := &MemoryServer{t, memnet.Listen("localhost"), server, make(chan error, 1)}
	go func() { m.done <- server.Serve(m.listener) }()
	return m
}

// Stop shuts the server down.
func (m *MemoryServer) Stop() {
	m.t.Helper()
	if err := m.server.Shutdown(m.t.Context()); err != nil {
		m.t.Error(err)
	}
	<-m.done
}

// Dial opens a connection to the server.
func (m *MemoryServer) Dial() net.Conn {
	m.t.Helper()
	conn, err := m.listener.Dial(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	return conn
}

// Upgrade is the raw HTTP request that opens a stream.
const Upgrade = "GET /stream HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
	"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"

// OpenStream opens a stream and returns its raw connection, for tests that write WebSocket frames
// by hand.
func (m *MemoryServer) OpenStream() (net.Conn, *bufio.Reader) {
	m.t.Helper()
	conn := m.Dial()
	go io.WriteString(conn, Upgrade)
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		m.t.Fatalf("%v, %v", response, err)
	}
	return conn, reader
}
