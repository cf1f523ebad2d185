//go:build !linux

package commands

// useIdlePriority does nothing, because SCHED_IDLE is specific to Linux.
func useIdlePriority() {}
