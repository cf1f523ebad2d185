package bootclock

import "golang.org/x/sys/unix"

// Go's monotonic clock is mach_absolute_time, which stops while the machine is suspended.
// CLOCK_MONOTONIC_RAW is mach_continuous_time, which does not.
const clockID = unix.CLOCK_MONOTONIC_RAW
