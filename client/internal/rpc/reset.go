package rpc

import (
	"context"
	"net"
	"net/http/httptrace"
	"sync/atomic"

	"holdfast/internal/platform/hangup"
)

// A connection to a silent server is closed with a TCP reset. After an orderly close, the kernel
// would keep retransmitting a lock request. When the network recovered, that request could lock a
// key that the client had since acquired through another server and released.

// requestConn records the connection that carries an HTTP request.
type requestConn struct{ conn atomic.Pointer[net.Conn] }

// trace returns the context with which the request must be sent.
func (r *requestConn) trace(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { r.conn.Store(&got.Conn) }})
}

// resetOnClose must be called before the request is canceled, which closes the connection.
func (r *requestConn) resetOnClose() {
	if conn := r.conn.Load(); conn != nil {
		hangup.ResetOnClose(*conn)
	}
}
