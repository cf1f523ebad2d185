package stream

import (
	"bufio"
	"net"
	"net/http"
)

// shrinkingHijacker frees net/http's write buffer of 4 KiB when the connection is hijacked. A stream
// takes its write buffers from a pool, but net/http would keep its own until the handler returns.
type shrinkingHijacker struct{ http.ResponseWriter }

// Hijack implements [http.Hijacker].
func (h shrinkingHijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	// net/http no longer uses the Writer but still points to it, so replace it in place.
	*buffers.Writer = *bufio.NewWriterSize(conn, 16)
	return conn, buffers, nil
}
