package httpserver

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"slices"
	"testing"

	"golang.org/x/net/http2"

	"holdfast/internal/platform/arrival"
)

// trackedInput returns a tracked connection that has been read from, and sends more over it.
func trackedInput(t *testing.T, tracker *arrival.Tracker) (server net.Conn, send func(text string)) {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l, err := tracker.Track(socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	server, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	send = func(text string) {
		if _, err := io.WriteString(client, text); err != nil {
			t.Fatal(err)
		}
	}
	send("x")
	if _, err := server.Read(make([]byte, 8)); err != nil {
		t.Fatal(err)
	}
	return server, send
}

func TestHTTP2InputIsPinnedUntilAllHandlersHaveStarted(t *testing.T) {
	var frames bytes.Buffer
	framer := http2.NewFramer(&frames, nil)
	for _, err := range []error{
		framer.WriteSettings(),
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("first")}),
		framer.WriteData(1, false, []byte{0, 0, 0, frameHeaders, 0, 0, 0, 0, 9}), // looks like a frame
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("trailers")}),
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte("second")}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	server, _ := trackedInput(t, NewTracker())
	for size := 1; size <= frames.Len(); size++ {
		var streams newStreams
		for part := range slices.Chunk(frames.Bytes(), size) {
			streams.scan(arrival.Of(server), part)
		}
		streams.started(false)
		if !streams.pin.Active() {
			t.Errorf("reads of %d bytes: the input is not pinned while one of two handlers has not started", size)
		}
		unlock := streams.started(true)
		if streams.pin.Active() || !unlock.Active() {
			t.Errorf("reads of %d bytes: after both handlers have started, only the unlock should be pinned", size)
		}
		unlock.Release()
	}
}

// The read with which net/http watches for a disconnect can receive the next request.
func TestInputThatWasReadAheadIsPinned(t *testing.T) {
	server, send := trackedInput(t, NewTracker())
	c := &conn{Conn: server, arrivals: arrival.Of(server)}
	send(string(make([]byte, maxReadAhead)))
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, maxReadAhead-1)); err != nil {
		t.Fatal(err)
	}
	pin := c.readAheadPin.Load()
	if !pin.Active() {
		t.Error("the input is not pinned while net/http parses it")
	}
	send("next")
	if _, err := c.Read(make([]byte, 8)); err != nil {
		t.Fatal(err)
	}
	if pin.Active() {
		t.Error("the input is still pinned after net/http has read on")
	}
}

// closeNotifyConn reports the end of the connection when it reads input, as TLS does.
type closeNotifyConn struct{ net.Conn }

func (c closeNotifyConn) Read([]byte) (int, error) {
	_, err := c.Conn.Read(make([]byte, 64))
	return 0, cmp.Or(err, io.EOF)
}

func TestEndOfAConnectionDelaysNobody(t *testing.T) {
	for name, end := range map[string]func(*conn){
		"the client closes TLS":     func(c *conn) { c.Read(make([]byte, 1)) },
		"the server rejects a body": func(c *conn) { c.CloseWrite() },
	} {
		tracker := NewTracker()
		server, send := trackedInput(t, tracker)
		c := &conn{Conn: closeNotifyConn{server}, arrivals: arrival.Of(server)}
		send("last")
		end(c)
		c.arrivals.WaitAll()
		if n := tracker.Cancelled(); n != 0 {
			t.Errorf("%s: %d waits have timed out, want 0", name, n)
		}
	}
}
