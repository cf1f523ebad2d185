package httpserver

import (
	"bytes"
	"context"
	"strings"
)

// A request can have both a Content-Length header and a chunked body. If a proxy trusts the length,
// it treats the bytes after the last chunk as part of the body, while this server reads them as
// another request (request smuggling). Such a connection must be closed (RFC 9112, section 6.1).
// net/http removes the Content-Length header from these requests, so this file inspects the raw
// bytes instead.

// IsUnambiguouslyChunked reports whether a chunked request has the exact header "Transfer-Encoding:
// chunked" and no Content-Length. ctx is the request's context. The function returns false if it
// cannot tell, and must be called before the body is read.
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
