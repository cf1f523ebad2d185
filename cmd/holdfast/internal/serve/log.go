package serve

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/platform/logs"
)

type logging struct {
	LogLevel  logLevel  `group:"log" default:"info" placeholder:"LEVEL" complete:"debug,info,warn,error" variable:"LOG_LEVEL" help:"Lowest level to log: debug, info, warn or error. Audit lines are always logged. (default ${default})"`
	LogFormat logFormat `group:"log" placeholder:"FORMAT" complete:"text,json" variable:"LOG_FORMAT" help:"text or json. (default: text on a terminal, otherwise json)"`
	AccessLog bool      `group:"log" variable:"ACCESS_LOG" help:"Log every request at level info."`
}

type logLevel slog.Level

func (l *logLevel) UnmarshalText(text []byte) error {
	if strings.EqualFold(string(text), "warning") {
		text = []byte("warn")
	}
	var word string
	if err := readWord(&word, text, "debug", "info", "warn", "error"); err != nil {
		return err
	}
	return (*slog.Level)(l).UnmarshalText(text)
}

// logFormat is the format of log lines; empty for the default.
type logFormat string

const (
	textLog logFormat = "text"
	jsonLog logFormat = "json"
)

func (f *logFormat) UnmarshalText(text []byte) error { return readWord(f, text, "text", "json") }

// openLog returns a logger that writes to out in the background. By default it writes text to a terminal and JSON to
// anything else.
func (l *logging) openLog(out *os.File) (*slog.Logger, *logs.Queue) {
	format := l.LogFormat
	if format == "" && output.IsTerminal(out) {
		format = textLog
	}
	level := slog.Level(l.LogLevel)
	lines := logs.NewQueue(journalOr(out), func(report io.Writer, lines uint64) {
		log := slog.New(logHandler(report, format, level))
		log.Warn("log lines were dropped, because what reads the log had stopped", "lines", lines)
	})
	return slog.New(logHandler(auditLast{lines}, format, level)), lines
}

// auditLast is a queue that drops audit lines last.
type auditLast struct{ *logs.Queue }

func (q auditLast) Write(line []byte) (int, error) {
	if priority(line) == "<5>" {
		return q.Important().Write(line)
	}
	return q.Queue.Write(line)
}

// flushTime is how long the end of the process waits for the reader of the log.
const flushTime = time.Second

// end writes the reason why the service ends, after all other lines. The returned error has the
// exit status of err, but no message: main would block forever if the reader of stderr has stopped.
func end(lines *logs.Queue, err error) error {
	lines.BeginShutdown()
	defer lines.Flush(flushTime)
	if err == nil {
		return nil
	}
	if message := exit.OneLine(err); message != "" {
		fmt.Fprintf(lines, "holdfast: %s\n", message)
	}
	return exit.With(exit.Status(err), "")
}

func logHandler(out io.Writer, format logFormat, level slog.Level) slog.Handler {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: nameAudit}
	if format == textLog {
		return slog.NewTextHandler(out, options)
	}
	return slog.NewJSONHandler(out, options)
}

// nameAudit replaces the level of audit lines by AUDIT.
func nameAudit(groups []string, a slog.Attr) slog.Attr {
	if level, ok := a.Value.Any().(slog.Level); ok && len(groups) == 0 && a.Key == slog.LevelKey && level == logs.LevelAudit {
		a.Value = slog.StringValue("AUDIT")
	}
	return a
}
