package serve

import (
	"cmp"
	"context"
	"encoding"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisconn"
	"holdfast/internal/stores/redisstore"
)

// This file keeps an upgrade from silently moving the server's state to another location.
//
// Releases up to 7561f031 ignore every HOLDFAST_ variable except HOLDFAST_STORE. Suppose that such
// a release ran with HOLDFAST_DATA_DIR set. Its state is then not in the directory that the
// variable names. An upgraded server that honored the variable would lose those locks, and old and
// new servers could grant the same key. The server detects this case and refuses to start.

// storeLocation identifies where a store keeps its state.
type storeLocation struct {
	kind     storeKind
	dir      string             // disk only
	redis    redisstore.Options // Redis only
	server   string             // Redis only: the server addresses
	database int                // Redis only
}

func (loc storeLocation) String() string {
	if loc.kind == inRedis {
		return fmt.Sprintf("Redis at %s, database %d, prefix %q", loc.server, loc.database, loc.redis.Prefix)
	}
	return "the directory " + absolute(loc.dir)
}

func (loc storeLocation) equal(other storeLocation) bool {
	one, _ := os.Stat(loc.dir)
	another, _ := os.Stat(other.dir)
	return loc.kind == other.kind && (loc.String() == other.String() || loc.kind == onDisk && os.SameFile(one, another))
}

func (c *Command) location() (storeLocation, error) {
	loc := storeLocation{kind: c.chosenStore(), dir: string(c.DataDir)}
	if loc.kind != inRedis {
		return loc, nil
	}
	loc.redis = redisstore.Options{URL: c.redisURL(), Prefix: cmp.Or(string(c.RedisPrefix), redisstore.DefaultPrefix)}
	conn, err := redisconn.New(loc.redis.URL, time.Second)
	if err != nil {
		return loc, err
	}
	defer conn.Close()
	loc.server, loc.database = conn.Addresses(), conn.Database()
	return loc, nil
}

// legacySettings returns the settings as releases up to 7561f031 would read them, and the names of
// the variables that those releases ignore. It adjusts only the settings that determine the store
// location.
func (c *Command) legacySettings() (legacy Command, ignored []string) {
	legacy = *c
	for _, setting := range []struct {
		flag  string
		field encoding.TextUnmarshaler
	}{
		{"data-dir", &legacy.DataDir}, {"redis-host", &legacy.RedisHost}, {"redis-port", &legacy.RedisPort},
		{"redis-url", &legacy.RedisURL}, {"redis-prefix", &legacy.RedisPrefix},
	} {
		if value, differs := c.sources.LegacyValue(setting.flag); differs {
			ignored = append(ignored, c.sources.Variable(setting.flag))
			// Reset the field first. If the value is empty, the field stays zero.
			reflect.ValueOf(setting.field).Elem().SetZero()
			_ = setting.field.UnmarshalText([]byte(value))
		}
	}
	return legacy, ignored
}

// checkLegacyLocation returns an error if earlier releases would have used a different store
// location and that location holds state.
func (c *Command) checkLegacyLocation(ctx context.Context, log *slog.Logger) error {
	before, ignored := c.legacySettings()
	if len(ignored) == 0 {
		return nil
	}
	chosen, err := c.location()
	legacy, failed := before.location()
	if err != nil || failed != nil || legacy.kind == inMemory || legacy.equal(chosen) {
		// There is nothing to check in these cases:
		//
		//   - Earlier releases would have used the in-memory store or the same location, so no locks
		//     can be lost.
		//   - A Redis URL is invalid. Earlier releases did not start with an invalid URL, and this
		//     release reports it when it opens the store.
		return nil
	}
	if found, err := legacy.hasState(ctx, log, chosen); !found || err != nil {
		return err
	}
	names := strings.Join(ignored, ", ")
	return exit.UsageError(fmt.Sprintf("%s: selects %s, but there are locks in %s, because earlier releases ignored this variable. "+
		"To keep those locks, remove the variable. To start without them, stop all servers that use them and rename the variable without %s",
		names, chosen, legacy, settings.Prefix))
}

// hasState reports whether a store has ever written to loc. The chosen argument is the location
// that this server is about to use.
//
// hasState tries to read loc only once. Earlier releases default to Redis on localhost, so loc may
// name a server that has never existed. If both locations are on the same Redis server, hasState
// first blocks until it can read chosen.
func (loc storeLocation) hasState(ctx context.Context, log *slog.Logger, chosen storeLocation) (bool, error) {
	if loc.kind == onDisk {
		empty, err := raftstore.IsEmpty(loc.dir)
		return !empty && err == nil, nil
	}
	log = log.With("place", loc.String())
	failure := "earlier releases would use another Redis server, which is unreachable"
	if loc.server == chosen.server {
		// Wait with the settings of chosen. Redis may reject the settings of loc permanently, because
		// they can lack the password, TLS, or the ACL permission for their prefix.
		_, err := hasRedisState(ctx, log, chosen.redis, "waiting for Redis to check for state in the location that earlier releases used")
		if err != nil {
			return false, err
		}
		failure = "the location that earlier releases would use cannot be read"
	}
	found, err := redisstore.Exists(ctx, loc.redis)
	if err != nil && ctx.Err() == nil {
		log.Info(failure, "error", err)
	}
	return found && err == nil, context.Cause(ctx)
}
