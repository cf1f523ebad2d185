package serve

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/test/redistest"
)

// variablesOfService returns the variables that Kubernetes defines for a service with two ports.
func variablesOfService(name string) []string {
	variables := []string{
		"_SERVICE_HOST=10.0.0.1", "_SERVICE_PORT=3000", "_SERVICE_PORT_HTTP=3000", "_SERVICE_PORT_REDIS=6379", "_PORT=tcp://10.0.0.1:3000",
		"_PORT_3000_TCP=tcp://10.0.0.1:3000", "_PORT_3000_TCP_PROTO=tcp", "_PORT_3000_TCP_PORT=3000", "_PORT_3000_TCP_ADDR=10.0.0.1",
		"_PORT_53_UDP=udp://10.0.0.1:53", "_PORT_53_UDP_PROTO=udp", "_PORT_53_UDP_PORT=53", "_PORT_53_UDP_ADDR=10.0.0.1",
	}
	for i := range variables {
		variables[i] = name + variables[i]
	}
	return variables
}

func TestVariablesOfKubernetesSetNothing(t *testing.T) {
	environment := map[string]string{}
	for _, service := range []string{"HOLDFAST", "HOLDFAST_REDIS", "REDIS"} {
		for _, variable := range variablesOfService(service) {
			name, value, _ := strings.Cut(variable, "=")
			environment[name] = value
		}
	}
	command, err := parseServe(t, nil, environment, "")
	if err != nil || command.Port != 3000 || command.chosenStore() != onDisk || len(command.sources.Invalid) > 0 {
		t.Errorf("got port %d, store %s, %v, %v; want the defaults", command.Port, command.chosenStore(), command.sources.Invalid, err)
	}
	environment["PORT"] = "4000"
	if command, err = parseServe(t, nil, environment, ""); err != nil || command.Port != 4000 {
		t.Errorf("with PORT: got %d, %v, want 4000", command.Port, err)
	}
}

func TestNamesWithAndWithoutThePrefix(t *testing.T) {
	for _, row := range []struct {
		name        string
		args        []string
		environment map[string]string
		dotenv      string
		want        string // the auth file, host and port, or an error
	}{
		{"in both sources", nil, map[string]string{"AUTH_FILE": "a"}, "HOLDFAST_AUTH_FILE=b", "a localhost 3000"},
		{"in the environment", nil, map[string]string{"HOLDFAST_AUTH_FILE": "a"}, "AUTH_FILE=b", "a localhost 3000"},
		{"below a flag", []string{"--auth-file", "c"}, map[string]string{"HOLDFAST_AUTH_FILE": "a", "AUTH_FILE": "b"}, "", "c localhost 3000"},
		{"the same value twice", nil, map[string]string{"HOLDFAST_AUTH_FILE": "a", "AUTH_FILE": "'a'"}, "", "a localhost 3000"},
		{"one without a value", nil, map[string]string{"HOLDFAST_AUTH_FILE": "", "AUTH_FILE": "a"}, "", "a localhost 3000"},
		{"two values", nil, map[string]string{"HOLDFAST_AUTH_FILE": "a", "AUTH_FILE": "b"}, "",
			"--auth-file: HOLDFAST_AUTH_FILE and AUTH_FILE in the environment: the two values differ; remove one of them"},
		{"two values in .env", nil, nil, "AUTH_FILE=a\nHOLDFAST_AUTH_FILE=b",
			"--auth-file: HOLDFAST_AUTH_FILE and AUTH_FILE in .env: the two values differ; remove one of them"},
		{"two values for the store in use", nil, map[string]string{"HOLDFAST_DATA_DIR": "a", "DATA_DIR": "b"}, "",
			"--data-dir: HOLDFAST_DATA_DIR and DATA_DIR in the environment: the two values differ; remove one of them"},
		{"two forms of a value", nil, map[string]string{"HOLDFAST_INSECURE": "on", "INSECURE": "true"}, "", " localhost 3000"},
		{"HOST and PORT of a shell or a platform", nil, map[string]string{"HOLDFAST_HOST": "a", "HOST": "b", "HOLDFAST_PORT": "1", "PORT": "two"}, "", " a 1"},
		{"HOST and PORT in .env", nil, nil, "HOST=b\nHOLDFAST_HOST=a\nPORT=2\nHOLDFAST_PORT=1", " a 1"},
		{"a client's settings", nil, map[string]string{"HOLDFAST_SERVER": "http://a", "HOLDFAST_TOKEN": "b", "HOLDFAST_CA": "c", "HOLDFAST_CLIENT_CERT": "d"}, "", " localhost 3000"},
	} {
		t.Run(row.name, func(t *testing.T) {
			command, err := parseServe(t, row.args, row.environment, row.dotenv)
			got := fmt.Sprint(command.AuthFile, " ", command.Host, " ", command.Port)
			if err != nil {
				got = err.Error()
			}
			if got != row.want {
				t.Errorf("got  %s\nwant %s", got, row.want)
			}
		})
	}
}

// The variables select the store even though its default location already holds another service's locks.
func TestPrefixedVariablesSelectTheStore(t *testing.T) {
	t.Chdir(t.TempDir())
	redis := redistest.Start(t)
	lockThrough := func(t *testing.T, uid string, environment map[string]string) {
		t.Helper()
		command, err := parseServe(t, nil, environment, "")
		if err != nil {
			t.Fatal(err)
		}
		store, err := command.openStore(t.Context(), slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatalf("with %v: got %v, want an open store", environment, err)
		}
		defer store.Close()
		redistest.Eventually(t, "the store grants the lock to "+uid, func() bool {
			_, err := store.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("invoice/7"), Exp: time.Hour})
			return err == nil
		})
	}
	lockThrough(t, "shipping", map[string]string{"REDIS_URL": redis.URL()})
	if err := os.MkdirAll(filepath.Join("holdfast-data", "wal"), 0o700); err != nil {
		t.Fatal(err)
	}

	for _, row := range []struct {
		prefix      string
		environment map[string]string
	}{
		{"billing", map[string]string{"REDIS_URL": redis.URL()}},
		{"reports", map[string]string{"HOLDFAST_REDIS_URL": redis.URL()}},
		{"exports", map[string]string{"HOLDFAST_REDIS_HOST": redis.Host, "HOLDFAST_REDIS_PORT": strconv.Itoa(redis.Port)}},
	} {
		t.Run(row.prefix, func(t *testing.T) {
			row.environment["HOLDFAST_REDIS_PREFIX"] = row.prefix
			lockThrough(t, row.prefix, row.environment)
			key := "{" + row.prefix + "}:k:invoice/7"
			if got := redis.Do("EXISTS", key); got != "1" {
				t.Errorf("EXISTS %s: got %s, want 1", key, got)
			}
		})
	}
}

func TestIgnoredLinesOfDotenvAreKnownByNumber(t *testing.T) {
	command, err := parseServe(t, nil, nil, "# comment\nPORT 4000\n\nHOST=a\nsecret words\n")
	if lines := command.sources.IgnoredLines(); err != nil || fmt.Sprint(lines) != "[2 5]" {
		t.Errorf("got %v, %v, want the lines 2 and 5 of %s", lines, err, settings.DotenvFile)
	}
}

func TestNamesWrittenAsFlagsAreKnown(t *testing.T) {
	command, err := parseServe(t, nil, nil, "data-dir=a\n--holdfast-port=1\nredis_host=b\nother-name=c\nHOST=d")
	names := slices.Sorted(slices.Values(command.sources.WrongCase))
	if err != nil || fmt.Sprint(names) != "[--holdfast-port data-dir redis_host]" {
		t.Errorf("got %v, %v, want the names of three settings", names, err)
	}
}
