package run

import "golang.org/x/sys/unix"

// bootClock keeps running while the machine is suspended, unlike Go's monotonic clock.
const bootClock = unix.CLOCK_BOOTTIME
