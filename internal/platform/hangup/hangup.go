// Package hangup tells whether a client that has closed its sending side still reads.
//
// An end of file does not tell. A client may have closed its sending side alone, as "nc -N" does, and wait for
// the answer; or it has closed the connection. The difference shows once there is an answer: the client's system
// acknowledges it, or resets the connection.
//
// A server therefore goes on after an end of file, writes the answer, and then calls [Received], which does not read from
// the connection. When in doubt, it assumes that the client still reads: where the system does not say what has become of
// the answer, or a proxy has received it.
package hangup

import (
	"context"
	"net"
	"syscall"
	"time"

	"holdfast/internal/platform/timing"
)

// Ended reports whether the client has closed its sending side, or the connection has failed. It does not wait, and
// finds out even if the client has sent data that is not read yet; outside Linux, only if there is none.
func Ended(c net.Conn) bool {
	s := socketOf(c)
	return s != nil && ended(s)
}

// ReceiptTime is how long [Received] waits at most.
const ReceiptTime = 10 * time.Second

// Received returns how many bytes have reached the client of a connection with a [Counter], or [Sent] in doubt. It waits
// until all are acknowledged, or the connection is reset. It must be called after an end of file or an error, and before
// the server closes its own side.
//
// With an end of file, the client's system acknowledges everything that it has received. With a reset that comes without
// one it does not: proxies such as HAProxy end connections so soon after an answer. Then all that was written counts.
func Received(c net.Conn) uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), ReceiptTime)
	defer cancel()
	return received(ctx, c)
}

func received(ctx context.Context, c net.Conn) uint64 {
	counter, s := counterOf(c), socketOf(c)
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

// Acknowledged returns how many bytes have reached the client since the connection began, without a wait. Only Linux
// knows.
func Acknowledged(c net.Conn) (bytes uint64, known bool) {
	s := socketOf(c)
	if s == nil {
		return 0, false
	}
	d, known := deliveryOf(s)
	return d.bytes, known
}

// delivery is what the system knows of the data that was written to a socket.
type delivery struct {
	acknowledged bool   // all of it has reached the client
	reset        bool   // the rest never will
	bytes        uint64 // how much has reached the client
}

// Between two looks at a socket.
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
