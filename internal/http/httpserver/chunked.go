package httpserver

import (
	"bytes"
	"context"
	"strings"
)

// A request may have both a Content-Length and a chunked body. A proxy may believe the length, and then what follows the last
// chunk is part of the body for the proxy, and another request for this server (request smuggling). Such a connection must be
// closed (RFC 9112, section 6.1). net/http removes the length, so it is looked up in what the client has sent.

// HasOnlyChunks reports whether the request of ctx, whose body is chunked, says so plainly and has no Content-Length. It must be called
// before the body is read. In doubt it returns false.
func IsUnambiguouslyChunked(ctx context.Context, method string) bool {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return false
	}
	header, _, complete := bytes.Cut(c.lastRead, endOfHeader)
	lines := strings.ToLower(string(header)) + "\r\n"
	return complete && bytes.HasPrefix(header, []byte(method+" ")) &&
		strings.Contains(lines, "\r\ntransfer-encoding: chunked\r\n") && // written in any other way, a proxy may not know it
		!strings.Contains(lines, "content-length")
}
