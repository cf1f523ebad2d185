package serve

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/platform/logs"
)

func TestLogFormat(t *testing.T) {
	for format, want := range map[logFormat]string{
		textLog: ` level=INFO msg=listening port=3000`,
		jsonLog: `"level":"INFO","msg":"listening","port":3000}`,
		"":      `"level":"INFO","msg":"listening","port":3000}`,
	} {
		var out strings.Builder
		slog.New(logHandler(&out, format, slog.LevelInfo)).Info("listening", "port", 3000)
		if !strings.HasSuffix(strings.TrimSpace(out.String()), want) {
			t.Errorf("format %q: got %s, want %s", format, out.String(), want)
		}
	}
}

// Audit lines are logged at every level.
func TestLogLevel(t *testing.T) {
	for level, want := range map[string]string{
		"debug": "DEBUG INFO WARN ERROR AUDIT",
		"info":  "INFO WARN ERROR AUDIT",
		"warn":  "WARN ERROR AUDIT",
		"error": "ERROR AUDIT",
	} {
		command, err := parseServe(t, []string{"--log-level", level}, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		log := slog.New(logHandler(&out, textLog, slog.Level(command.LogLevel)))
		for _, at := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError, logs.LevelAudit} {
			log.Log(context.Background(), at, "something")
		}
		var got []string
		for line := range strings.Lines(out.String()) {
			_, rest, _ := strings.Cut(line, "level=")
			word, _, _ := strings.Cut(rest, " ")
			got = append(got, word)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", level, got, want)
		}
	}
}

// Without LOG_FORMAT, the log is text only on a terminal.
func TestLogFormatOfAFile(t *testing.T) {
	for setting, want := range map[string]string{"": `{"time":`, "json": `{"time":`, "text": "time="} {
		command, err := parseServe(t, nil, map[string]string{"LOG_FORMAT": setting}, "")
		if err != nil {
			t.Fatal(err)
		}
		file, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		log, lines := command.openLog(file)
		log.Info("something")
		lines.Flush(time.Minute)
		if got, err := os.ReadFile(file.Name()); err != nil || !strings.HasPrefix(string(got), want) {
			t.Errorf("LOG_FORMAT=%s: got %s, %v, want %s", setting, got, err, want)
		}
	}
}

// journalctl -p warning shows a warning only if its line begins with the priority.
func TestLinesInTheJournalHaveTheirPriorities(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has systemd")
	}
	for format, journal := range map[string]bool{"text": true, "json": true, "": false} {
		file, err := os.Create(filepath.Join(t.TempDir(), "journal"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		want := "holdfast: "
		if journal {
			t.Setenv("JOURNAL_STREAM", fileID(file))
			want = "<7> <6> <4> <3> <5> <3>"
		} else {
			t.Setenv("JOURNAL_STREAM", "1:1") // of another file
		}
		command, err := parseServe(t, []string{"--log-level", "debug"}, map[string]string{"LOG_FORMAT": format}, "")
		if err != nil {
			t.Fatal(err)
		}
		log, lines := command.openLog(file)
		for _, at := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError, logs.LevelAudit} {
			log.Log(t.Context(), at, "level=WARN", "level", "ERROR")
		}
		_ = end(lines, errors.New("cannot go on"))
		text, err := os.ReadFile(file.Name())
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(regexp.MustCompile(`(?m)^(<\d>|holdfast: )`).FindAllString(string(text), -1), " ")
		if got != want {
			t.Errorf("format %q, journal %t: got the beginnings %q, want %q", format, journal, got, want)
		}
	}
}

// While the log is not being read, audit lines outlast other lines. The report of the dropped lines
// is a warning in the journal.
func TestFullLogKeepsAuditLines(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has systemd")
	}
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	defer write.Close()
	t.Setenv("JOURNAL_STREAM", fileID(write))
	log, lines := (&logging{LogFormat: textLog}).openLog(write)
	// The queue's writer blocks on this line, because it is longer than the pipe's buffer.
	log.Info(strings.Repeat("x", 768<<10))
	if _, err := read.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for lines.Dropped() == 0 {
		log.Info("request")
	}
	logs.Audit(log, "force", slog.String("reason", "longer than the line that was dropped"))
	go func() {
		lines.Flush(time.Minute)
		write.Close()
	}()
	text, err := io.ReadAll(read)
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`\n<5>time=\S+ level=AUDIT .*\n<4>time=\S+ level=WARN .* lines=1\n$`)
	if tail := text[len(text)-400:]; !want.Match(tail) {
		t.Errorf("the log ends with %q, want a match for %s", tail, want)
	}
}

func TestFileAndPipeAreNoTerminals(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	defer write.Close()
	if output.IsTerminal(file) || output.IsTerminal(write) {
		t.Error("a file or a pipe counts as a terminal")
	}
}
