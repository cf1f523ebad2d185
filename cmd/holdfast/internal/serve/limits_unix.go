//go:build unix

package serve

import (
	"math"
	"syscall"
)

// openFileLimit returns the limit on open file descriptors. The Go runtime has already raised it to
// the hard limit.
func openFileLimit() uint64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxUint64
	}
	return uint64(limit.Cur)
}
