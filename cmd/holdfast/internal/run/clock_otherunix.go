//go:build unix && !linux

package run

import "golang.org/x/sys/unix"

// On macOS, bootClock keeps running while the machine is suspended, unlike Go's monotonic clock.
const bootClock = unix.CLOCK_MONOTONIC
