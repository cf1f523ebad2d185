package serve

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/platform/dotenv"
)

// parseServe parses the arguments of `holdfast serve` with an environment and the text of .env.
func parseServe(t *testing.T, args []string, environment map[string]string, dotenv string) (Command, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), settings.DotenvFile)
	if dotenv != "" {
		if err := os.WriteFile(path, []byte(dotenv), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var cli struct {
		Serve Command `cmd:""`
	}
	parser, err := settings.NewParser(&cli, settings.NewSources(func(name string) string { return environment[name] }, path), kong.ExplicitGroups(Groups))
	if err != nil {
		t.Fatal(err)
	}
	_, err = parser.Parse(append([]string{"serve"}, args...))
	return cli.Serve, err
}

// For each setting, TestPrecedence adds the sources one by one, from the default to the flag. Each takes precedence over the
// earlier ones.
func TestPrecedence(t *testing.T) {
	second := func(n time.Duration) settings.TTLMillis { return settings.TTLMillis(n * time.Second) }
	settings := []struct {
		variable      string
		flags         []string
		get           func(Command) any
		fallback      any    // without any setting
		dotenv        string // three values, as text and parsed
		environment   string
		flag          string
		inDotenv      any
		inEnvironment any
		inFlag        any
	}{
		{"PORT", []string{"--port", "-p"}, func(c Command) any { return c.Port },
			settings.Port(3000), "1", "2", "3", settings.Port(1), settings.Port(2), settings.Port(3)},
		{"HOST", []string{"--host", "-H"}, func(c Command) any { return c.Host },
			settings.Host("localhost"), "a", "b", "c", settings.Host("a"), settings.Host("b"), settings.Host("c")},
		{"HOLDFAST_STORE", []string{"--store"}, func(c Command) any { return c.Store },
			storeKind(""), "disk", "memory", "redis", onDisk, inMemory, inRedis},
		{"REDIS_PORT", []string{"--redis-port", "-P"}, func(c Command) any { return c.RedisPort },
			settings.RemotePort(0), "1", "2", "3", settings.RemotePort(1), settings.RemotePort(2), settings.RemotePort(3)},
		{"REDIS_HOST", []string{"--redis-host", "-R"}, func(c Command) any { return c.RedisHost },
			settings.Host(""), "a", "b", "c", settings.Host("a"), settings.Host("b"), settings.Host("c")},
		{"REDIS_URL", []string{"--redis-url"}, func(c Command) any { return c.RedisURL },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"REDIS_PREFIX", []string{"--redis-prefix"}, func(c Command) any { return c.RedisPrefix },
			settings.KeyPrefix(""), "a", "b", strings.Repeat("c", 64), settings.KeyPrefix("a"), settings.KeyPrefix("b"), settings.KeyPrefix(strings.Repeat("c", 64))},
		{"DEFAULT_EXPIRY", []string{"--default-expiry", "-E"}, func(c Command) any { return c.DefaultExpiry },
			second(1), "2000", "3000", "4000", second(2), second(3), second(4)},
		{"BIND_GRACE", []string{"--bind-grace"}, func(c Command) any { return c.BindGrace },
			settings.TTL(5 * time.Second), "2s", "3s", "4s", settings.TTL(2 * time.Second), settings.TTL(3 * time.Second), settings.TTL(4 * time.Second)},
		{"METRICS_PREFIX", []string{"--metrics-prefix"}, func(c Command) any { return c.MetricsPrefix },
			settings.NonEmpty(""), "a/", "b/,c/", "d", settings.NonEmpty("a/"), settings.NonEmpty("b/,c/"), settings.NonEmpty("d")},
		{"TLS_CERT", []string{"--tls-cert"}, func(c Command) any { return c.TLSCert },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"TLS_KEY", []string{"--tls-key"}, func(c Command) any { return c.TLSKey },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"TLS_CLIENT_CA", []string{"--tls-client-ca"}, func(c Command) any { return c.TLSClientCA },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"TLS_CLIENT_AUTH", []string{"--tls-client-auth"}, func(c Command) any { return c.TLSClientAuth },
			certRequired, "optional", "required", "optional", certOptional, certRequired, certOptional},
		{"AUTH_FILE", []string{"--auth-file"}, func(c Command) any { return c.AuthFile },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"PEER_CERT", []string{"--peer-cert"}, func(c Command) any { return c.PeerCert },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"PEER_KEY", []string{"--peer-key"}, func(c Command) any { return c.PeerKey },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"PEER_CA", []string{"--peer-ca"}, func(c Command) any { return c.PeerCA },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"JOIN_TOKEN", []string{"--join-token"}, func(c Command) any { return c.JoinToken },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"JOIN_CA", []string{"--join-ca"}, func(c Command) any { return c.JoinCA },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"JOIN_CERT", []string{"--join-cert"}, func(c Command) any { return c.JoinCert },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"JOIN_KEY", []string{"--join-key"}, func(c Command) any { return c.JoinKey },
			settings.NonEmpty(""), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"MAX_HOLDS", []string{"--max-holds"}, func(c Command) any { return c.MaxHolds },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_HOLDS_PER_UID", []string{"--max-holds-per-uid"}, func(c Command) any { return c.MaxHoldsPerUID },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_WAITERS_PER_UID", []string{"--max-waiters-per-uid"}, func(c Command) any { return c.MaxWaitersPerUID },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_WAITERS_PER_KEY", []string{"--max-waiters-per-key"}, func(c Command) any { return c.MaxWaitersPerKey },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_BODY", []string{"--max-body"}, func(c Command) any { return c.MaxBody },
			settings.PositiveSize(0), "1", "2", "3", settings.PositiveSize(1), settings.PositiveSize(2), settings.PositiveSize(3)},
		{"MAX_KEYS", []string{"--max-keys"}, func(c Command) any { return c.MaxKeys },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_KEY_LENGTH", []string{"--max-key-length"}, func(c Command) any { return c.MaxKeyLength },
			settings.PositiveSize(0), "1", "2", "3", settings.PositiveSize(1), settings.PositiveSize(2), settings.PositiveSize(3)},
		{"MAX_HISTORY", []string{"--max-history"}, func(c Command) any { return c.MaxHistory },
			settings.Size(16 << 20), "0", "70000", "80000", settings.Size(0), settings.Size(70000), settings.Size(80000)},
		{"MAX_HEADER", []string{"--max-header"}, func(c Command) any { return c.MaxHeader },
			settings.PositiveSize(0), "1", "2", "3", settings.PositiveSize(1), settings.PositiveSize(2), settings.PositiveSize(3)},
		{"MAX_CONNECTIONS", []string{"--max-connections"}, func(c Command) any { return c.MaxConnections },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_CONNECTIONS_PER_ADDRESS", []string{"--max-connections-per-address"}, func(c Command) any { return c.MaxConnectionsPerAddress },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_STREAMS_PER_ADDRESS", []string{"--max-streams-per-address"}, func(c Command) any { return c.MaxStreamsPerAddress },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_STREAM_RATE", []string{"--max-stream-rate"}, func(c Command) any { return c.MaxStreamRate },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_UNDER_WAY", []string{"--max-under-way"}, func(c Command) any { return c.MaxUnderWay },
			settings.Count(0), "1", "2", "3", settings.Count(1), settings.Count(2), settings.Count(3)},
		{"MAX_WAIT", []string{"--max-wait"}, func(c Command) any { return c.MaxWait },
			time.Duration(0), "1s", "2s", "3s", time.Second, 2 * time.Second, 3 * time.Second},
		{"DATA_DIR", []string{"--data-dir"}, func(c Command) any { return c.DataDir },
			settings.NonEmpty(defaultDataDir), "a", "b", "c", settings.NonEmpty("a"), settings.NonEmpty("b"), settings.NonEmpty("c")},
		{"LOG_LEVEL", []string{"--log-level"}, func(c Command) any { return c.LogLevel },
			logLevel(slog.LevelInfo), "debug", "warn", "error", logLevel(slog.LevelDebug), logLevel(slog.LevelWarn), logLevel(slog.LevelError)},
		{"LOG_FORMAT", []string{"--log-format"}, func(c Command) any { return c.LogFormat },
			logFormat(""), "text", "json", "text", textLog, jsonLog, textLog},
	}
	type row struct {
		name        string
		args        []string
		environment map[string]string
		dotenv      string
		want        any
	}
	for _, s := range settings {
		inDotenv := s.variable + "=" + s.dotenv + "\n"
		emptyDotenv := s.variable + "=\n"
		empty := map[string]string{s.variable: ""}
		set := map[string]string{s.variable: s.environment}
		rows := []row{
			{"default", nil, nil, "", s.fallback},
			{"empty in both", nil, empty, emptyDotenv, s.fallback},
			{".env", nil, nil, inDotenv, s.inDotenv},
			{"empty in the environment, set in .env", nil, empty, inDotenv, s.inDotenv},
			{"environment", nil, set, "", s.inEnvironment},
			{"environment over .env", nil, set, inDotenv, s.inEnvironment},
		}
		for _, flag := range s.flags {
			rows = append(rows, row{flag + " over all", []string{flag, s.flag}, set, inDotenv, s.inFlag})
		}
		for _, row := range rows {
			t.Run(s.variable+" "+row.name, func(t *testing.T) {
				command, err := parseServe(t, row.args, row.environment, row.dotenv)
				if err != nil {
					t.Fatal(err)
				}
				if got := s.get(command); got != row.want {
					t.Errorf("got %v, want %v", got, row.want)
				}
			})
		}
	}
}

// An invalid value does not matter if another source takes precedence.
func TestWrongValueHiddenByAFlag(t *testing.T) {
	command, err := parseServe(t, []string{"-p", "1"}, map[string]string{"PORT": "abc", "HOST": "a"}, "PORT=abc\nHOST=http://b\n")
	if err != nil || command.Port != 1 || command.Host != "a" {
		t.Errorf("got %+v, %v", command, err)
	}
}

func TestWrongValues(t *testing.T) {
	const (
		anyPort   = "must be a whole number from 0 to 65535, not "
		realPort  = "must be a whole number from 1 to 65535, not "
		expiry    = "must be a whole number of milliseconds from 1 to 86400000, or a duration such as 5s, not "
		bindGrace = "must be a duration from 1ms to 24h, such as 5s, not "
		hostOnly  = "must be a single host name or IP address without a port, not "
	)
	for _, row := range []struct{ flag, variable, value, want string }{
		{"--port", "PORT", "abc", anyPort + `"abc"`},
		{"--port", "PORT", "-1", anyPort + `"-1"`},
		{"--port", "PORT", "70000", anyPort + `"70000"`},
		{"--port", "PORT", "3e3", anyPort + `"3e3"`},
		{"--port", "PORT", "30 00", anyPort + `"30 00"`},
		{"--redis-port", "REDIS_PORT", "0", realPort + `"0"`},
		{"--redis-port", "REDIS_PORT", "65536", realPort + `"65536"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "0", expiry + `"0"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "-5", expiry + `"-5"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "1.5ms", expiry + `"1.5ms"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "0.5", expiry + `"0.5"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "86400001", expiry + `"86400001"`},
		{"--default-expiry", "DEFAULT_EXPIRY", "99999999999999999999", expiry + `"99999999999999999999"`},
		{"--bind-grace", "BIND_GRACE", "999us", bindGrace + `"999us"`},
		{"--bind-grace", "BIND_GRACE", "24h1ms", bindGrace + `"24h1ms"`},
		{"--bind-grace", "BIND_GRACE", "5000", bindGrace + `"5000"`},
		{"--host", "HOST", "localhost:3000", hostOnly + `"localhost:3000"`},
		{"--host", "HOST", "http://localhost", hostOnly + `"http://localhost"`},
		{"--redis-host", "REDIS_HOST", "redis://:secret@h", "must be a single host name or IP address, without a port, user or password"},
		{"--redis-host", "REDIS_HOST", "[::1]:6379", hostOnly + `"[::1]:6379"`},
		{"--redis-host", "REDIS_HOST", "$REDIS", hostOnly + `"$REDIS"`},
		{"--redis-prefix", "REDIS_PREFIX", "a{b", `must be 1 to 64 bytes without braces, not "a{b"`},
		{"--redis-prefix", "REDIS_PREFIX", strings.Repeat("c", 65), `must be 1 to 64 bytes without braces, not "` + strings.Repeat("c", 65) + `"`},
		{"--log-level", "LOG_LEVEL", "loud", `must be debug, info, warn or error, not "loud"`},
		{"--log-level", "LOG_LEVEL", "INFO+1", `must be debug, info, warn or error, not "INFO+1"`},
		{"--store", "HOLDFAST_STORE", "file", `must be disk, memory or redis, not "file"`},
		{"--log-format", "LOG_FORMAT", "xml", `must be text or json, not "xml"`},
	} {
		t.Run(row.variable+"="+row.value, func(t *testing.T) {
			check := func(source string, err error, want string) {
				t.Helper()
				if err == nil || err.Error() != want {
					t.Errorf("%s: got %v\nwant %s", source, err, want)
				} else if exit.Status(err) != exit.Usage {
					t.Errorf("%s: exit status %d, want %d", source, exit.Status(err), exit.Usage)
				}
			}
			_, err := parseServe(t, []string{row.flag + "=" + row.value}, nil, "")
			check("flag", err, row.flag+": "+row.want)
			_, err = parseServe(t, nil, map[string]string{row.variable: row.value}, "")
			check("environment", err, row.flag+": "+row.variable+" in the environment: "+row.want)
			_, err = parseServe(t, nil, nil, row.variable+"='"+row.value+"'\n")
			check(".env", err, row.flag+": "+row.variable+" in .env: "+row.want)
		})
	}
}

func TestAccessLogSetting(t *testing.T) {
	for value, want := range map[string]bool{"": false, "true": true, "1": true, "on": true, "Yes": true, "false": false, "OFF": false, "no": false} {
		command, err := parseServe(t, nil, map[string]string{"ACCESS_LOG": value}, "")
		if err != nil || command.AccessLog != want {
			t.Errorf("ACCESS_LOG=%s: got %v, %v, want %v", value, command.AccessLog, err, want)
		}
	}
	if _, err := parseServe(t, nil, map[string]string{"ACCESS_LOG": "perhaps"}, ""); exit.Status(err) != exit.Usage {
		t.Errorf("ACCESS_LOG=perhaps: got %v, want a usage error", err)
	}
	command, err := parseServe(t, []string{"--access-log=false"}, map[string]string{"ACCESS_LOG": "true"}, "")
	if err != nil || command.AccessLog {
		t.Errorf("--access-log=false: got %v, %v, want false", command.AccessLog, err)
	}
}

func TestEmptyFlags(t *testing.T) {
	for _, flag := range []string{"--host", "--redis-host", "--redis-url", "--data-dir"} {
		if _, err := parseServe(t, []string{flag + "="}, nil, ""); err == nil || err.Error() != flag+": must not be empty" {
			t.Errorf("%s: got %v, want that it must not be empty", flag, err)
		}
	}
}

func TestHosts(t *testing.T) {
	for value, want := range map[string]settings.Host{
		"localhost": "localhost", "10.0.0.1": "10.0.0.1", "::1": "::1", "[::1]": "::1", "fe80::1%eth0": "fe80::1%eth0", "0.0.0.0": "0.0.0.0",
	} {
		command, err := parseServe(t, []string{"-H", value}, nil, "")
		if err != nil || command.Host != want {
			t.Errorf("%s: got %q, %v, want %q", value, command.Host, err, want)
		}
	}
}

func TestDotenvForms(t *testing.T) {
	command, err := parseServe(t, nil, nil, strings.Join([]string{
		"# a comment",
		"",
		"export PORT=1 # another",
		`HOST="a"`,
		"OTHER=is for another program",
		"REDIS_URL='redis://u:p$#w@h/0'",
		"DATA_DIR = d",
		"GREETING", "MY-APP=1", "; a comment", "[section]", "some prose", "BROKEN=${NONE}",
	}, "\r\n"))
	if err != nil || command.Port != 1 || command.Host != "a" || command.RedisURL != "redis://u:p$#w@h/0" || command.DataDir != "d" {
		t.Errorf("got %+v, %v", command, err)
	}
}

// An unchanged .env.example sets nothing. Its commented lines are valid settings.
func TestExampleDotenv(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "..", ".env.example"))
	if err != nil {
		t.Fatal(err)
	}
	if values := dotenv.Parse(string(text), os.Getenv).Values; len(values) != 0 {
		t.Errorf("unchanged: got %v, want no settings", values)
	}
	var used strings.Builder
	for line := range strings.Lines(string(text)) {
		if uncommented, ok := strings.CutPrefix(line, "#"); ok && !strings.HasPrefix(uncommented, " ") {
			line = uncommented
		}
		used.WriteString(line)
	}
	command, err := parseServe(t, nil, nil, used.String())
	if err != nil {
		t.Fatal(err)
	}
	want := Command{
		Port: 3000, Host: "localhost", DefaultExpiry: settings.TTLMillis(time.Second), BindGrace: settings.TTL(5 * time.Second), DataDir: "holdfast-data",
		MetricsPrefix: "deploy/,order/",
		Store:         onDisk,
		RedisHost:     "localhost", RedisPort: 6379, RedisURL: "redis://user:password@localhost:6379/0", RedisPrefix: "holdfast",
		redisClientSettings: redisClientSettings{RedisListen: "localhost:6380", RedisClientExpiry: settings.TTLMillis(24 * time.Hour)},
		GracePeriod:         5 * time.Second,
		nodeSettings: nodeSettings{
			NodeID: "a", PeerAddr: "10.0.0.7:7000", PeerListen: "0.0.0.0:7000",
			Join: "http://10.0.0.8:3000", FirstNode: "a", Advertise: "http://10.0.0.7:3000", ElectionTimeout: 500 * time.Millisecond,
		},
		limitSettings: limitSettings{
			MaxHolds: 1000000, MaxHoldsPerUID: 1000, MaxWaitersPerUID: 1000, MaxWaitersPerKey: 1000,
			MaxBody: 1048576, MaxKeys: 256, MaxKeyLength: 512, MaxHistory: 16777216, MaxHeader: 65536, HeaderTimeout: 10 * time.Second, RequestTimeout: 10 * time.Second,
			MaxConnections: 10000, MaxConnectionsPerAddress: 1000, MaxStreamsPerAddress: 100, MaxStreamRate: 10000, MaxUnderWay: 10000, MaxWait: 50 * time.Second, BusyPoll: 300 * time.Microsecond,
		},
		peerSettings: peerSettings{
			PeerCert: "n1.pem", PeerKey: "n1-key.pem", PeerCA: "peer-ca.pem",
			JoinToken: "hf_0123456789", JoinCA: "ca.pem", JoinCert: "client.pem", JoinKey: "client-key.pem",
		},
		accessSettings: accessSettings{
			TLSCert: "server.pem", TLSKey: "server-key.pem", TLSClientCA: "ca.pem", TLSClientAuth: certRequired, AuthFile: "auth.json",
		},
		logging: logging{LogFormat: jsonLog, AccessLog: true},
	}
	if err := want.ExpectJobs.UnmarshalText([]byte("report/=26h,cron/backup=8d")); err != nil {
		t.Fatal(err)
	}
	command.sources = nil
	if !reflect.DeepEqual(command, want) {
		t.Errorf("got  %+v\nwant %+v", command, want)
	}
	// Each name also works with the prefix.
	prefixed := regexp.MustCompile(`(?m)^(HOLDFAST_)?([A-Z_]+)=`).ReplaceAllString(used.String(), "HOLDFAST_$2=")
	command, err = parseServe(t, nil, nil, prefixed)
	if err != nil {
		t.Fatal(err)
	}
	command.sources = nil
	if !reflect.DeepEqual(command, want) {
		t.Errorf("with the prefix: got  %+v\nwant %+v", command, want)
	}
}

// The message has the cause, but no text from the file.
func TestUnusableDotenv(t *testing.T) {
	for text, want := range map[string]string{
		"PORT=1\nREDIS_HOST=x${NONE}": "--redis-host: REDIS_HOST in .env, line 2: ${NONE} has no value, neither from a line above nor from the environment; in single quotes a $ stays as it is",
		"DATA_DIR=caf\xe9":            "--data-dir: DATA_DIR in .env, line 1: the value is not valid UTF-8: save the file as UTF-8",
		"REDIS_HOST:redis":            "--redis-host: REDIS_HOST in .env, line 1: the line sets nothing: write NAME=value, or a space after the colon",
		"PORT=1\nH\x00O\x00":          "cannot be read: part of the file is encoded as UTF-16, probably appended with >> in PowerShell; save it as UTF-8",
	} {
		_, err := parseServe(t, nil, nil, text)
		if err == nil || !strings.HasSuffix(settings.Explain(err).Error(), want) || exit.Status(err) != exit.Usage {
			t.Errorf("%q: got %v\nwant %s", text, err, want)
		}
	}
}

func TestReferenceToTheEnvironment(t *testing.T) {
	command, err := parseServe(t, nil, map[string]string{"REDIS": "127.0.0.1"}, "REDIS_HOST=${REDIS}\n")
	if err != nil || command.RedisHost != "127.0.0.1" {
		t.Errorf("got %+v, %v", command, err)
	}
}

// docker run --env-file, set of Windows and files with secrets add quotes and blanks to values.
func TestQuotesAndBlanksAroundValues(t *testing.T) {
	command, err := parseServe(t, nil, map[string]string{
		"PORT": "4000 ", "HOST": `"localhost"`, "REDIS_URL": "redis://h\n", "JOIN_TOKEN": "'hf_1'\r\n", "LOG_LEVEL": `""`,
	}, "")
	want := []any{settings.Port(4000), settings.Host("localhost"), settings.NonEmpty("redis://h"), settings.NonEmpty("hf_1"), logLevel(slog.LevelInfo)}
	got := []any{command.Port, command.Host, command.RedisURL, command.JoinToken, command.LogLevel}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}

	// Another server with the same state may use these values unchanged.
	for _, row := range []struct{ flag, variable, value string }{
		{"--redis-prefix", "REDIS_PREFIX", `"billing"`},
		{"--redis-prefix", "REDIS_PREFIX", "billing "},
		{"--data-dir", "DATA_DIR", `"/data"`},
		{"--data-dir", "DATA_DIR", " "},
	} {
		_, err := parseServe(t, nil, map[string]string{row.variable: row.value}, "")
		want := fmt.Sprintf("%s: %s in the environment: the value %q has surrounding quotes or spaces; remove them, or use %[1]s if they are part of the value", row.flag, row.variable, row.value)
		if err == nil || err.Error() != want || exit.Status(err) != exit.Usage {
			t.Errorf("%s=%s: got %v\nwant %s", row.variable, row.value, err, want)
		}
	}
	command, err = parseServe(t, []string{"--redis-prefix", `"billing"`}, map[string]string{"REDIS_PREFIX": `"billing"`}, "")
	if err != nil || command.RedisPrefix != `"billing"` {
		t.Errorf("got %q, %v, want the prefix with its quotes", command.RedisPrefix, err)
	}
}

func TestValuesIgnoreCaseAndSpaces(t *testing.T) {
	for _, row := range []struct {
		variable, value string
		get             func(Command) any
		want            any
	}{
		{"LOG_LEVEL", "INFO", func(c Command) any { return c.LogLevel }, logLevel(slog.LevelInfo)},
		{"LOG_LEVEL", "Warning", func(c Command) any { return c.LogLevel }, logLevel(slog.LevelWarn)},
		{"LOG_FORMAT", "JSON", func(c Command) any { return c.LogFormat }, jsonLog},
		{"ACCESS_LOG", "on", func(c Command) any { return c.AccessLog }, true},
		{"INSECURE", "Off", func(c Command) any { return c.Insecure }, false},
		{"TLS_CLIENT_AUTH", "Optional", func(c Command) any { return c.TLSClientAuth }, certOptional},
		{"HOLDFAST_STORE", "Redis", func(c Command) any { return c.Store }, inRedis},
		{"DEFAULT_EXPIRY", "1s", func(c Command) any { return c.DefaultExpiry }, settings.TTLMillis(time.Second)},
		{"DEFAULT_EXPIRY", "2 MIN", func(c Command) any { return nil }, nil},
		{"BIND_GRACE", "1 S", func(c Command) any { return c.BindGrace }, settings.TTL(time.Second)},
		{"KEEP_PLACES", "1M", func(c Command) any { return c.GracePeriod }, time.Minute},
	} {
		command, err := parseServe(t, nil, map[string]string{row.variable: row.value}, "")
		if refused := row.want == nil; refused != (err != nil) {
			t.Errorf("%s=%s: got %v, want an error: %v", row.variable, row.value, err, refused)
		} else if got := row.get(command); got != row.want {
			t.Errorf("%s=%s: got %v, want %v", row.variable, row.value, got, row.want)
		}
	}
}

// Servers that share a store are upgraded one after the other, so the settings of both versions must select
// the same store: no row may change.
func TestChosenStore(t *testing.T) {
	const kubernetes = "tcp://10.0.0.11:6379" // the value of REDIS_PORT if there is a service called redis
	for _, row := range []struct {
		args        string
		environment map[string]string
		dotenv      string
		want        storeKind
	}{
		{"", nil, "", onDisk},
		{"--data-dir x", nil, "", onDisk},
		{"-N", nil, "", inMemory},
		{"--no-redis -R h", map[string]string{"REDIS_URL": "redis://h"}, "", inMemory},
		{"--no-redis=false", nil, "", onDisk},
		{"-R h", nil, "", inRedis},
		{"-P 1 --data-dir x", nil, "", inRedis},
		{"", map[string]string{"REDIS_URL": "redis://h"}, "", inRedis},
		{"", map[string]string{"REDIS_PREFIX": "x"}, "DATA_DIR=x", inRedis},
		{"", nil, "REDIS_HOST=h", inRedis},
		{"", map[string]string{"REDIS_HOST": ""}, "REDIS_PORT=\nREDIS_URL\n", onDisk},

		{"--store disk -R h", map[string]string{"REDIS_URL": "redis://h"}, "", onDisk},
		{"--store redis", nil, "", inRedis},
		{"--store redis -N", nil, "", inRedis},
		{"--store memory -R h", nil, "", inMemory},
		{"-R h", map[string]string{"HOLDFAST_STORE": "disk"}, "", onDisk},
		{"", nil, "HOLDFAST_STORE=memory", inMemory},

		{"", map[string]string{"REDIS_PORT": kubernetes}, "", onDisk},
		{"-N", map[string]string{"REDIS_PORT": kubernetes}, "", inMemory},
		{"-R h", map[string]string{"REDIS_PORT": kubernetes}, "", inRedis},
		{"", map[string]string{"REDIS_PORT": kubernetes}, "REDIS_PORT=6380", inRedis},

		// A wrong value that the chosen store does not use.
		{"-N", map[string]string{"REDIS_PORT": "abc", "DATA_DIR": `"x"`, "KEEP_PLACES": "5"}, "REDIS_HOST=${NONE}", inMemory},
		{"--store disk", map[string]string{"REDIS_PORT": "abc"}, "", onDisk},
		{"-R h", map[string]string{"KEEP_PLACES": "5"}, "", inRedis},
		{"--redis-url redis://h", map[string]string{"REDIS_PORT": "abc"}, "", inRedis},
	} {
		command, err := parseServe(t, strings.Fields(row.args), row.environment, row.dotenv)
		if got := command.chosenStore(); err != nil || got != row.want {
			t.Errorf("%s %v %q: got %s, %v; want %s", row.args, row.environment, row.dotenv, got, err, row.want)
		}
		if command.RedisPort == 0 && row.environment["REDIS_PORT"] == kubernetes && row.dotenv != "" {
			t.Errorf("the port in %q was ignored", row.dotenv)
		}
	}
	for _, args := range []string{"-R h", "--store redis", ""} {
		if _, err := parseServe(t, strings.Fields(args), map[string]string{"REDIS_PORT": "abc"}, ""); exit.Status(err) != exit.Usage {
			t.Errorf("%s with a wrong REDIS_PORT: got %v, want a usage error", args, err)
		}
	}
}

func TestListsAreTrimmed(t *testing.T) {
	command, err := parseServe(t, nil, map[string]string{"JOIN": "http://127.0.0.1:1, http://127.0.0.1:2 ,http://127.0.0.1:3"}, "")
	if err != nil {
		t.Fatal(err)
	}
	servers, _, err := command.joinClients("http://127.0.0.1:4")
	if err != nil {
		t.Fatal(err)
	}
	servers.Close()
}
