//go:build !unix

package redisapi

import "net"

// hasUnreadInput always reports false, because this system's sockets are not inspected.
func hasUnreadInput(net.Conn) bool { return false }
