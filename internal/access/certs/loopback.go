package certs

import (
	"net"
	"net/netip"
	"strings"
)

// Loopback reports whether a host is reachable from this machine only: localhost or a
// loopback address.
func IsLoopbackHost(host string) bool {
	if strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") {
		return true
	}
	address, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && address.Unmap().IsLoopback()
}

// OnLoopback reports whether an address is reachable from this machine only.
func IsLoopbackAddr(at net.Addr) bool {
	tcp, ok := at.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
