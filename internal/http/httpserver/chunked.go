package httpserver

import (
	"bytes"
	"context"
	"strings"
)

// This file guards against request smuggling. A request can have both a Content-Length header and a
// chunked body. A proxy that trusts the length may treat bytes after the last chunk as part of the
// body. This server would read the same bytes as another request. RFC 9112, section 6.1, therefore
// requires the server to close such a connection.
//
// net/http removes the Content-Length header from these requests, so this file has to look for it
// in the raw bytes.

// IsUnambiguouslyChunked reports whether a chunked request has the exact header "Transfer-Encoding:
// chunked" and no Content-Length. It returns false if it cannot tell. It must be called with the
// request's context, before the body is read.
func IsUnambiguouslyChunked(ctx context.Context, method string) bool {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return false
	}
	header, _, complete := bytes.Cut(c.lastRead, endOfHeader)
	lines := strings.ToLower(string(header)) + "\r\n"
	return complete && bytes.HasPrefix(header, []byte(method+" ")) &&
		strings.Contains(lines, "\r\ntransfer-encoding: chunked\r\n") && // a proxy may miss other spellings
		!strings.Contains(lines, "content-length")
}
