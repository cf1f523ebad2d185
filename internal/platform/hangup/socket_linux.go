package hangup

import (
	"syscall"

	"golang.org/x/sys/unix"
)

func ended(s syscall.RawConn) bool {
	info, known := tcpInfo(s)
	return known && info.State != unix.BPF_TCP_ESTABLISHED && info.State != unix.BPF_TCP_SYN_RECV
}

// look returns what TCP_INFO says of the data, unless all its counters are zero: old versions of Linux do not count.
func deliveryOf(s syscall.RawConn) (delivery, bool) {
	info, known := tcpInfo(s)
	if !known {
		return delivery{}, false
	}
	d := delivery{bytes: info.Bytes_acked}
	if info.Bytes_acked == 0 && info.Bytes_sent == 0 && info.Notsent_bytes == 0 {
		return d, false
	}
	if info.State != unix.BPF_TCP_CLOSE {
		d.acknowledged = info.Unacked == 0 && info.Notsent_bytes == 0
		return d, true
	}
	// A reset empties the queue, which Unacked counts. But a connection ends in this state, too, once the client has
	// received everything and both sides are closed.
	d.acknowledged = info.Notsent_bytes == 0 && info.Bytes_acked >= info.Bytes_sent-info.Bytes_retrans
	d.reset = !d.acknowledged
	return d, true
}

// tcpInfo returns false if the socket is not TCP. Multipath TCP does not count as TCP: it reports the data of one path.
func tcpInfo(s syscall.RawConn) (*unix.TCPInfo, bool) {
	var info *unix.TCPInfo
	var err error
	failed := s.Control(func(fd uintptr) {
		var protocol int
		if protocol, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PROTOCOL); err == nil && protocol == unix.IPPROTO_TCP {
			info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		}
	})
	return info, failed == nil && err == nil && info != nil
}
