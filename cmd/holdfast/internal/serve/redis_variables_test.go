package serve

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/internal/stores/redisconn"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

func TestRedisVariablesOfOtherProgramsAreIgnoredWithAWarning(t *testing.T) {
	redis := redistest.Start(t, "--user", "app", "on", ">in-the-url", "~*", "&*", "+@all")
	ignoredName := regexp.MustCompile(`this variable is ignored.* name=(\w+)`)
	const all = "REDIS_PASSWORD=hunter2\nREDIS_USERNAME=other\nREDIS_DB=3\n"
	for _, test := range []struct {
		name        string
		environment map[string]string
		dotenv      string
		store       string
		database    int
		warnings    string
	}{
		{"in .env", map[string]string{"REDIS_URL": redis.URL()}, all, "redis", 0, "REDIS_PASSWORD REDIS_USERNAME REDIS_DB"},
		{"in the environment", map[string]string{"REDIS_URL": redis.URL(), "HOLDFAST_REDIS_PASSWORD": "hunter2", "REDIS_DB": "cache"}, "",
			"redis", 0, "HOLDFAST_REDIS_PASSWORD REDIS_DB"},
		{"equal to the URL", map[string]string{"REDIS_URL": "redis://app:in-the-url@" + redis.Addr() + "/3"},
			"REDIS_PASSWORD=in-the-url\nREDIS_USERNAME=app\nREDIS_DB=3\n", "redis", 3, ""},
		{"without a Redis setting", map[string]string{"DATA_DIR": t.TempDir()}, all, "raft", 0, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			command, err := parseServe(t, nil, test.environment, test.dotenv)
			if err != nil {
				t.Fatal(err)
			}
			var log logtest.Log
			store, err := command.openStore(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), newSelfProbe(""))
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			redistest.Eventually(t, "the store is ready", func() bool { return store.ready(t.Context()) == nil })
			if store.kind != test.store {
				t.Errorf("got store %s, want %s", store.kind, test.store)
			}
			conn, err := redisconn.New(command.redisURL(), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if got := conn.Database(); got != test.database {
				t.Errorf("got database %d, want %d", got, test.database)
			}
			var names []string
			for _, match := range ignoredName.FindAllStringSubmatch(log.String(), -1) {
				names = append(names, match[1])
			}
			if got := strings.Join(names, " "); got != test.warnings {
				t.Errorf("got warnings about %q, want %q", got, test.warnings)
			}
			if strings.Contains(log.String(), "hunter2") {
				t.Errorf("the log has the password:\n%s", log.String())
			}
		})
	}
}
