// Package hangup determines whether a client that has stopped sending still received its response.
//
// EOF alone is ambiguous. The client may have closed the connection, or it may have half-closed it,
// as "nc -N" does, and be waiting for the response. The difference shows only after the response is
// written: the client's kernel either acknowledges it or resets the connection.
//
// A server therefore carries on after EOF, writes the response, and then calls [Received], which
// does not read from the connection. If the operating system cannot tell, or a proxy has
// acknowledged the data, the response counts as received.
package hangup

import (
	"context"
	"net"
	"syscall"
	"time"

	"holdfast/internal/platform/timing"
)

// Ended reports, without blocking, whether the client has half-closed c or the connection has
// failed. On Linux this works even if unread data is buffered. On other systems it works only if
// there is none.
func Ended(c net.Conn) bool {
	s := socketOf(c)
	return s != nil && ended(s)
}

// ReceiptTime is the longest time that [Received] waits.
const ReceiptTime = 10 * time.Second

// Received returns how many bytes have reached the client of c, which must have a [Counter]. It
// must be called after a read has returned EOF or an error, and before the server closes its side.
//
// Received waits until the client has acknowledged all data or the connection is reset. If it
// cannot determine the number, it returns the number of bytes written ([Sent]).
//
// If the client resets the connection without closing it first, all written data counts as
// received. TCP acknowledgements are unreliable in that case, because the client may have read data
// that it had not yet acknowledged. Proxies such as HAProxy reset connections in this way right
// after reading a response.
func Received(c net.Conn) uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), ReceiptTime)
	defer cancel()
	return received(ctx, c)
}

func received(ctx context.Context, c net.Conn) uint64 {
	counter, s := CounterOf(c), socketOf(c)
	if s == nil || counter == nil || counter.reset.Load() {
		return Sent(c)
	}
	for pause := shortPause; ; pause = min(2*pause, longPause) {
		d, known := deliveryOf(s)
		switch {
		case !known || d.acknowledged:
			return Sent(c)
		case d.reset:
			return min(d.bytes, Sent(c))
		}
		if !timing.Sleep(ctx, pause) {
			return Sent(c)
		}
	}
}

// Acknowledged returns the total number of bytes that the client of c has acknowledged so far. It
// does not block. known is false on systems other than Linux.
func Acknowledged(c net.Conn) (bytes uint64, known bool) {
	s := socketOf(c)
	if s == nil {
		return 0, false
	}
	d, known := deliveryOf(s)
	return d.bytes, known
}

// delivery is the kernel's view of the data written to a socket.
type delivery struct {
	acknowledged bool   // all data has reached the client
	reset        bool   // the connection was reset, so the remaining data is lost
	bytes        uint64 // number of bytes that have reached the client
}

// Bounds of the backoff between two checks of a socket.
const (
	shortPause = time.Millisecond
	longPause  = 50 * time.Millisecond
)

// socketOf returns the socket below TLS and other wrappers, or nil.
func socketOf(c net.Conn) syscall.RawConn {
	for {
		switch inner := c.(type) {
		case syscall.Conn:
			s, err := inner.SyscallConn()
			if err != nil {
				return nil
			}
			return s
		case interface{ NetConn() net.Conn }:
			c = inner.NetConn()
		default:
			return nil
		}
	}
}
