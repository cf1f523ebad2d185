package redisstore

import (
	"crypto/rand"
	"strconv"
	"strings"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/wire/messages"
)

// Servers of different releases run their own scripts on the same data, and the scripts of any
// server grant the waiters of all servers. The data therefore has a feature level, like the lock
// table. The level is 0 until the first weight raises it to 5, and it never decreases.
//
//   - A lock request raises the level only if every server with a recent heartbeat supports the new
//     level. Each server's ID ends with the highest level that the server supports.
//   - The scripts reject data above their level before they change a hold. So does the lease script,
//     without which a server cannot begin or continue a term; see term.go.
//   - Servers up to 1.3 do not read the level. Raising it therefore moves the lease clock to another
//     key, and leaves a value of the wrong type behind. The lease script of such a server fails on
//     that value, and so does every script that expires holds; see raiseLevel in lua/keys.lua.
//
// A failover can lose the level only together with all weights. The replay of a weight raises the
// level again before the next term opens.

// knownLevel is the highest level that the scripts support. It equals LEVEL in lua/head.lua.
const knownLevel = 5

// levelArgument is the last argument of each call of the lease script. That script may be from
// another release, so it cannot know the level of its caller otherwise.
var levelArgument = "level " + strconv.Itoa(knownLevel)

// newServerID returns a random ID that ends with "v" and knownLevel. The IDs of servers up to 1.3
// contain no lowercase letter.
func newServerID() string { return rand.Text()[:13] + "v" + strconv.Itoa(knownLevel) }

// observeLevel logs that a rollback is no longer possible if the level has risen since the previous
// tick. Every server thus logs the change, including one that starts later.
func (s *Store) observeLevel(level int64) {
	if level > s.level {
		s.options.Log.Info("earlier versions of holdfast cannot read the state from now on", "table_level", level, "oldest_release", table.Level(level).OldestRelease())
	}
	s.level = level
}

// isObsoleteLease reports whether a call of the lease script has failed because a server up to 1.3
// has loaded that script, and the level has been raised since. Redis keeps the script even after a
// full stop of the servers. They replace it as if Redis had evicted it.
func isObsoleteLease(err error) bool {
	rejection, ok := rueidis.IsRedisErr(err)
	return ok && strings.Contains(rejection.Error(), "WRONGTYPE")
}

// errEarlierServer returns the error for a weighted request that would lock out a running server.
func errEarlierServer() *holdfast.Error {
	return messages.WeightsUnavailable("every server on this Redis", "an earlier version was running within the last minute")
}
