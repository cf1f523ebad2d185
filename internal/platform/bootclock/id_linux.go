package bootclock

import "golang.org/x/sys/unix"

// Go's monotonic clock is CLOCK_MONOTONIC, which stops while the machine is suspended.
// CLOCK_BOOTTIME does not.
const clockID = unix.CLOCK_BOOTTIME
