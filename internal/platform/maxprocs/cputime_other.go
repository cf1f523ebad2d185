//go:build !unix

package maxprocs

import "time"

// cpuTime returns the CPU time that this process has consumed, or zero if it is unknown.
func cpuTime() time.Duration { return 0 }
