package main

import (
	"sync/atomic"
	"time"
	_ "unsafe" // for go:linkname
)

// sinceBoot is the client's clock that keeps running during a suspend. Its package is internal, so
// the driver cannot import it.
//
//go:linkname sinceBoot holdfast/client/internal/clock.SinceBoot
var sinceBoot func() time.Duration

// simulateSuspends returns a function that advances the client's boot clock, but neither the
// monotonic clock nor any timer. It must be called before the first client is created.
func simulateSuspends() (suspend func(time.Duration)) {
	var suspended atomic.Int64
	realClock := sinceBoot
	sinceBoot = func() time.Duration { return realClock() + time.Duration(suspended.Load()) }
	return func(d time.Duration) { suspended.Add(int64(d)) }
}
