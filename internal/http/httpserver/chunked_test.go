package httpserver

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// A fast client sends its next request before net/http has ended the background read of the previous
// one. Any part of that request can therefore come from the read-ahead buffer.
func TestChunkedHeaderIsInspectedAfterReadAhead(t *testing.T) {
	const start = "POST /check HTTP/1.1\r\nTransfer-Encoding: chunked\r\n"
	for header, want := range map[string]bool{start + "\r\n": true, start + "Content-Length: 3\r\n\r\n": false} {
		for _, early := range []int{1, len(start), len(header)} {
			bubble.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				defer near.Close()
				defer far.Close()
				on := &conn{Conn: near}
				go io.WriteString(far, header[:early])
				time.AfterFunc(time.Second, func() { on.SetReadDeadline(time.Unix(1, 0)) }) // as net/http does
				if _, err := on.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Fatalf("background read: %v, want a timeout", err)
				}

				on.SetReadDeadline(time.Now().Add(time.Second))
				go io.WriteString(far, header[early:])
				if _, err := io.ReadAtLeast(on, make([]byte, 4096), len(header)); err != nil {
					t.Fatal(err)
				}
				if got := IsUnambiguouslyChunked(withConn(t.Context(), on), "POST"); got != want {
					t.Errorf("%q with %d bytes read ahead: got %v, want %v", header, early, got, want)
				}
			})
		}
	}
}
