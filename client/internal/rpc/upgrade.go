package rpc

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"

	"holdfast/internal/wire"
)

// upgradedConn adapts an http.RoundTripper to a net.Conn, so that the WebSocket library can use the
// caller's transport. It converts the handshake that the library writes into an http.Request, and
// serves the response header to the first reads. After that it passes bytes through unchanged.
//
// Its deadline methods do nothing. Close it to interrupt reads and writes.
type upgradedConn struct {
	ctx      context.Context // governs the upgrade request
	endpoint *endpoint

	head bytes.Buffer       // buffers the request header, and then the response header
	err  error              // why the upgrade failed
	conn io.ReadWriteCloser // nil until the upgrade has succeeded

	raw      net.Conn      // the connection underlying conn; nil if the transport does not expose it
	received [4 << 10]byte // read buffer for tryReadMessage
	unread   []byte        // the part of received that Read has yet to return

	hasDeadline bool // raw still has the read deadline that tryReadMessage set
}

func (u *upgradedConn) Write(p []byte) (int, error) {
	if u.conn != nil {
		return u.conn.Write(p)
	}
	u.head.Write(p)
	if !bytes.HasSuffix(u.head.Bytes(), []byte("\r\n\r\n")) {
		return len(p), nil
	}
	if u.err = u.upgrade(); u.err != nil {
		return 0, u.err
	}
	return len(p), nil
}

// restartingError means that a server has rejected an upgrade because it is starting, stopping or
// cut off from its cluster. Unlike other rejections, it does not suggest that the route lacks
// WebSocket support.
type restartingError struct{ failed *failure }

func (e restartingError) Error() string { return e.failed.Message }

// upgrade sends the buffered handshake through the transport, and buffers the response header for
// Read.
func (u *upgradedConn) upgrade() error {
	written, err := http.ReadRequest(bufio.NewReader(&u.head))
	if err != nil {
		return err
	}
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { u.raw = got.Conn }}
	request := u.endpoint.newRequest(httptrace.WithClientTrace(u.ctx, trace), &Call{Method: http.MethodGet, Path: "stream"}, nil)
	request.Header[headerKeepPlace] = keepPlace
	for _, name := range []string{"Connection", "Upgrade", "Sec-Websocket-Key", "Sec-Websocket-Version"} {
		request.Header[name] = written.Header[name]
	}
	response, err := u.endpoint.transport.RoundTrip(request)
	if err != nil {
		return err
	}
	conn, ok := response.Body.(io.ReadWriteCloser)
	if response.StatusCode != http.StatusSwitchingProtocols || !ok {
		defer response.Body.Close()
		// A 429 response that closes the connection means that the server is busy. A 429 that keeps
		// it open rejects only the upgrade, and HTTP requests may still succeed.
		if response.StatusCode == http.StatusTooManyRequests && response.Close {
			if body, err := readBody(response); err == nil {
				if failed := failureFromResponse(u.endpoint.url, &Call{}, response, body); failed.Busy {
					return failed.Error
				}
			}
		}
		if response.StatusCode == http.StatusServiceUnavailable {
			if body, err := readBody(response); err == nil && isServiceError(response.StatusCode, wire.ReadError(body)) {
				return restartingError{failureFromResponse(u.endpoint.url, &Call{}, response, body)}
			}
		}
		return fmt.Errorf("no stream: status %d", response.StatusCode)
	}
	u.conn = conn
	u.head.Reset()
	fmt.Fprintf(&u.head, "HTTP/1.1 %d %s\r\n", response.StatusCode, http.StatusText(response.StatusCode))
	response.Header.Write(&u.head)
	u.head.WriteString("\r\n")
	return nil
}

func (u *upgradedConn) Read(p []byte) (int, error) {
	if u.head.Len() > 0 {
		return u.head.Read(p)
	}
	if u.conn == nil {
		return 0, io.EOF
	}
	if len(u.unread) > 0 {
		n := copy(p, u.unread)
		u.unread = u.unread[n:]
		return n, nil
	}
	if u.hasDeadline {
		u.hasDeadline = false
		u.raw.SetReadDeadline(time.Time{})
	}
	return u.conn.Read(p)
}

// tryReadMessage returns the next message if exactly one complete text frame arrives before
// deadline. Otherwise it returns nil.
//
// In both cases it keeps the bytes that it has read in u.unread, so that Read can still return
// them. A caller that uses the message must clear u.unread, or the message would be read twice.
func (u *upgradedConn) tryReadMessage(deadline time.Time) []byte {
	if u.raw == nil || len(u.unread) > 0 {
		return nil
	}
	// The deadline stays set until Read needs to clear it. The next read is usually another
	// tryReadMessage, and moving a deadline is cheaper than clearing it and setting it again.
	u.raw.SetReadDeadline(deadline)
	u.hasDeadline = true
	n, _ := u.conn.Read(u.received[:]) // the next Read reports any error other than the timeout
	u.unread = u.received[:n]
	const text, long = 0x81, 126 // frame header bytes (RFC 6455): final text frame, 16-bit length
	switch frame := u.unread; {
	case n > 2 && frame[0] == text && int(frame[1]) == n-2:
		return frame[2:]
	case n > 4 && frame[0] == text && frame[1] == long && int(binary.BigEndian.Uint16(frame[2:])) == n-4:
		return frame[4:]
	}
	return nil
}

func (u *upgradedConn) Close() error {
	if u.conn == nil {
		return nil
	}
	return u.conn.Close()
}

func (u *upgradedConn) LocalAddr() net.Addr              { return nil }
func (u *upgradedConn) RemoteAddr() net.Addr             { return nil }
func (u *upgradedConn) SetDeadline(time.Time) error      { return nil }
func (u *upgradedConn) SetReadDeadline(time.Time) error  { return nil }
func (u *upgradedConn) SetWriteDeadline(time.Time) error { return nil }
