package engine

import (
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

// MaxClock is the latest wall-clock time, in Unix microseconds, that is accepted as a starting
// value for the version counter. It falls in the year 2112. A counter that starts there still has
// half of the versions below [holdfast.VersionEnd] left.
const MaxClock = 1 << 52

// builtAt is the commit time in Unix seconds. The build sets it with -ldflags "-X …".
var builtAt string

// earliestBuild is the fallback for BuildTime. It applies to builds that have neither builtAt nor
// version control information, such as those of `go run`.
var earliestBuild = time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC)

// BuildTime returns a lower bound for the time at which this binary was built. The bound is usually
// close to the real time.
var BuildTime = sync.OnceValue(func() time.Time {
	built := earliestBuild
	if seconds, err := strconv.ParseInt(builtAt, 10, 64); err == nil {
		built = timing.Later(built, time.Unix(seconds, 0))
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "vcs.time" {
				committed, _ := time.Parse(time.RFC3339, setting.Value)
				built = timing.Later(built, committed)
			}
		}
	}
	return built
})

// FirstVersion returns the starting value of the version counter for a table that has no saved
// state. The value is the wall clock in microseconds, so that versions increase across restarts
// (rule 5).
//
// The clock may be wrong, for example on a machine that has no clock battery and has not reached a
// time server yet. If the clock is before BuildTime or beyond MaxClock, FirstVersion uses BuildTime
// plus the machine's uptime instead. That sum decreases after a reboot, so the versions are not
// certain to increase. The second result is false in this case.
func FirstVersion() (floor uint64, certain bool) {
	return firstVersion(time.Now(), BuildTime(), uptime())
}

func firstVersion(now, built time.Time, uptime time.Duration) (floor uint64, certain bool) {
	if now.Before(built) || now.UnixMicro() >= MaxClock {
		return uint64(built.Add(uptime).UnixMicro()), false
	}
	return uint64(now.UnixMicro()), true
}
