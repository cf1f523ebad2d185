// Package monotonic provides a cheaper alternative to time.Now for measuring durations.
package monotonic

import "time"

var start = time.Now()

// Now returns the current time, for use in deadlines and durations. It reads only the monotonic
// clock, which takes half as long as [time.Now]. The wall-clock part of the result ignores any
// clock changes since the process started.
func Now() time.Time { return start.Add(time.Since(start)) }
