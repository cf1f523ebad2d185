//go:build !linux && !darwin

package bootclock

import "time"

// Now returns zero, so only Go's monotonic clock is used on these systems. On Windows, FreeBSD and
// OpenBSD, that clock keeps running while the machine is suspended.
func Now() time.Duration { return 0 }
