// Package bootclock reads a clock that keeps running while the machine is suspended. Go's monotonic
// clock stops during that time on Linux and macOS.
//
// The clock is not available everywhere, so measure a duration with both clocks, and use the longer
// result.
package bootclock
