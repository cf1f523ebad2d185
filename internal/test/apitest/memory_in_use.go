package apitest

import "runtime"

// MemoryInUse runs the garbage collector, and returns the number of bytes that the process then
// uses for its heap and stacks.
func MemoryInUse() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapInuse + stats.StackInuse)
}
