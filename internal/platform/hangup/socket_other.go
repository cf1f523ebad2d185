//go:build !unix

package hangup

import "syscall"

func ended(syscall.RawConn) bool { return false }

func deliveryOf(syscall.RawConn) (delivery, bool) { return delivery{}, false }
