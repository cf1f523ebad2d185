package serve

import (
	"log/slog"
	"strconv"
	"time"

	"holdfast/internal/stores/redisconn"
)

// warnRedisVariables warns about variables that other programs use for the Redis password, user or
// database. Holdfast ignores these variables, because they may be meant for another program in the
// same environment. Applying them could move the locks to another database or break a working
// login.
//
// There is no warning for a variable that agrees with the Redis URL, because the URL is often built
// from these variables.
func (c *Command) warnRedisVariables(log *slog.Logger) {
	if c.chosenStore() != inRedis {
		return
	}
	conn, err := redisconn.New(c.redisURL(), time.Second)
	if err != nil {
		return // opening the store reports the invalid URL
	}
	defer conn.Close()
	user, password := conn.Credentials()
	for _, variable := range []struct{ name, inURL, example string }{
		{"REDIS_PASSWORD", password, "redis://:PASSWORD@host:port"},
		{"REDIS_USERNAME", user, "redis://USER:PASSWORD@host:port"},
		{"REDIS_DB", strconv.Itoa(conn.Database()), "redis://host:port/DATABASE"},
	} {
		for _, set := range c.sources.Lookup(variable.name) {
			if set.Value != variable.inURL {
				log.Warn("this variable is ignored: if it is meant for Holdfast, put its value in REDIS_URL",
					"name", set.Name, "source", set.Source, "example", variable.example)
			}
		}
	}
}
