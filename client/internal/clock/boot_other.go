//go:build !linux && !darwin

package clock

import "time"

// sinceBoot returns zero, so only Go's monotonic clock is used on these systems. On Windows, that
// clock keeps running while the machine is suspended.
func sinceBoot() time.Duration { return 0 }
