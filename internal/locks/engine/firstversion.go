package engine

import (
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

// MaxClock is the highest time in µs since 1970 that versions may follow. It is in the year 2112, and leaves half of the numbers
// below [holdfast.VersionEnd].
const MaxClock = 1 << 52

// builtAt is the time of the commit, in seconds since 1970. The build sets it with -ldflags "-X …".
var builtAt string

// earliestBuild is for builds that set neither builtAt nor the time of the commit, such as `go run`. No build of this source is
// older.
var earliestBuild = time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC)

// Built returns a time that was over when this program was built, and usually not by much.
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

// FirstVersion returns the floor of the versions of a table that no disk has: the wall clock in µs, so that they grow over a
// restart (rule 5). A clock that is earlier than the build of this program is wrong, as on a machine without a battery before it has
// reached a time server. The floor is then the time of the build plus the time for which the machine runs, and certain is
// false: after a restart of the machine, versions fall.
func FirstVersion() (floor uint64, certain bool) {
	return firstVersion(time.Now(), BuildTime(), uptime())
}

func firstVersion(now, built time.Time, uptime time.Duration) (floor uint64, certain bool) {
	if now.Before(built) || now.UnixMicro() >= MaxClock {
		return uint64(built.Add(uptime).UnixMicro()), false
	}
	return uint64(now.UnixMicro()), true
}
