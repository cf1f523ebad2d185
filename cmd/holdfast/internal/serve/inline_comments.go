package serve

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/platform/dotenv"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisconn"
	"holdfast/internal/stores/redisstore"
)

// systemd and "docker --env-file" treat an inline comment as part of the value:
//
//	DATA_DIR=locks # the state
//	REDIS_PREFIX=billing # production
//
// With the first line, the server would use a new, empty directory. With the second, it would share
// no locks with its peers. The checks in this file catch both mistakes.

const defaultDataDir = "holdfast-data"

// checkDataDir checks the DATA_DIR variable for an inline comment. If there is one, the result
// depends on the directory with that name. An empty or missing directory is an error. A directory
// that already holds state causes only a warning.
func (c *Command) checkDataDir(log *slog.Logger) error {
	name := string(c.DataDir)
	plain, commented := dotenv.WithoutComment(name)
	if !commented || c.sources.Source("data-dir") != settings.Environment {
		return nil
	}
	if empty, err := raftstore.IsEmpty(name); empty && err == nil {
		return inlineCommentError(c.sources.Variable("data-dir"), name, "data-dir")
	}
	log.Warn("the data directory name ends with an inline comment: stop this server, rename the directory, and move the comment to its own line",
		"variable", c.sources.Variable("data-dir"), "name", name, "rename to", cmp.Or(plain, defaultDataDir))
	return nil
}

// redisRetryInterval is the delay between attempts to check Redis for existing state.
const redisRetryInterval = time.Second

// checkRedisPrefix checks the REDIS_PREFIX variable for an inline comment. If there is one, it asks
// Redis whether the prefix is in use, and blocks until Redis responds. An unused prefix is an
// error. A prefix that already has state causes only a warning.
func (c *Command) checkRedisPrefix(ctx context.Context, log *slog.Logger, options redisstore.Options) error {
	plain, commented := dotenv.WithoutComment(options.Prefix)
	if !commented || c.sources.Source("redis-prefix") != settings.Environment {
		return nil
	}
	conn, err := redisconn.New(options.URL, time.Second)
	if err != nil {
		return nil // redisstore.New reports the invalid URL
	}
	conn.Close()
	found, err := hasRedisState(ctx, log.With("prefix", options.Prefix), options)
	if err != nil {
		return err
	}
	if !found {
		return inlineCommentError(c.sources.Variable("redis-prefix"), options.Prefix, "redis-prefix")
	}
	log.Warn("the Redis prefix ends with an inline comment: stop all servers that use this prefix, then move the comment to its own line on each",
		"variable", c.sources.Variable("redis-prefix"), "prefix", options.Prefix, "without comment", cmp.Or(plain, redisstore.DefaultPrefix))
	return nil
}

// hasRedisState reports whether a store with the given options has ever written to Redis. It
// retries until Redis responds. It logs the first failed attempt.
func hasRedisState(ctx context.Context, log *slog.Logger, options redisstore.Options) (bool, error) {
	for logged := false; ; logged = true {
		found, err := redisstore.Exists(ctx, options)
		if err == nil {
			return found, nil
		}
		if !logged {
			log.Warn("the Redis prefix seems to contain an inline comment; waiting for Redis to check whether the prefix is in use", "error", err)
		}
		if !timing.Sleep(ctx, redisRetryInterval) {
			return false, context.Cause(ctx)
		}
	}
}

func inlineCommentError(variable, value, flag string) error {
	return exit.UsageError(fmt.Sprintf("%s in the environment: the value %q contains an inline comment; move the comment to its own line, or "+
		"use --%s if it is part of the name", variable, value, flag))
}
