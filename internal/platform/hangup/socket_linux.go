package hangup

import (
	"syscall"

	"golang.org/x/sys/unix"
)

func ended(s syscall.RawConn) bool {
	info, known := tcpInfo(s)
	// The protocol is checked last, which saves a system call for a connection that is open.
	return known && info.State != unix.BPF_TCP_ESTABLISHED && info.State != unix.BPF_TCP_SYN_RECV && isPlainTCP(s)
}

// deliveryOf reads the delivery state from TCP_INFO. It reports false if all counters are zero, as
// they are on old kernels.
func deliveryOf(s syscall.RawConn) (delivery, bool) {
	info, known := tcpInfo(s)
	if !known || !isPlainTCP(s) {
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
	// The connection was either reset or shut down normally. Only a reset can have lost data.
	// info.Unacked is zero in both cases, because a reset empties the send queue. Compare the bytes
	// acknowledged with the bytes sent instead.
	d.acknowledged = info.Notsent_bytes == 0 && info.Bytes_acked >= info.Bytes_sent-info.Bytes_retrans
	d.reset = !d.acknowledged
	return d, true
}

// tcpInfo returns the TCP_INFO of s, or false if s has none. The result describes the whole
// connection only if isPlainTCP is true.
func tcpInfo(s syscall.RawConn) (*unix.TCPInfo, bool) {
	var info *unix.TCPInfo
	var err error
	failed := s.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	return info, failed == nil && err == nil
}

// isPlainTCP reports whether s is a TCP socket. Multipath TCP does not count, because its TCP_INFO
// describes only one of its paths.
func isPlainTCP(s syscall.RawConn) bool {
	var protocol int
	var err error
	failed := s.Control(func(fd uintptr) {
		protocol, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PROTOCOL)
	})
	return failed == nil && err == nil && protocol == unix.IPPROTO_TCP
}
