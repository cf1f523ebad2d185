package connect

import (
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"testing"
	"time"
)

// firstLine is a writer that passes on the first line of a log, and drops later ones.
type firstLine chan string

func (l firstLine) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func TestDebugFlagShowsRaces(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"message":"there is no leader","error":"unavailable"}`)
	}))
	defer server.Close()
	lines := make(firstLine, 1)
	log.SetOutput(lines)
	defer log.SetOutput(os.Stderr)
	defer slog.SetLogLoggerLevel(slog.LevelInfo)

	flags := Flags{Server: []string{server.URL}}
	quiet, err := flags.Client()
	if err != nil {
		t.Fatal(err)
	}
	quiet.Close()
	if slog.Default().Enabled(t.Context(), slog.LevelDebug) {
		t.Error("debug records are shown without --debug")
	}

	flags.Debug = true
	locks, err := flags.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if _, err := locks.Check(t.Context(), []string{"a"}); err == nil {
		t.Error("the check succeeded, want the server's error")
	}
	want := regexp.MustCompile(`^holdfast: \S+ \d\d:\d\d:\d\d\.\d+ DEBUG race for a new connection started server=127\.0\.0\.1:`)
	select {
	case line := <-lines:
		if !want.MatchString(line) {
			t.Errorf("got the line %q, want a match of %v", line, want)
		}
	case <-time.After(time.Minute):
		t.Error("nothing was logged")
	}
}
