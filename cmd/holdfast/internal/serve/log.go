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
	LogLevel  logLevel  `group:"log" default:"info" placeholder:"LEVEL" complete:"debug,info,warn,error" variable:"LOG_LEVEL" help:"Minimum level to log: debug, info, warn or error. Audit records are always logged. (default ${default})"`
	LogFormat logFormat `group:"log" placeholder:"FORMAT" complete:"text,json" variable:"LOG_FORMAT" help:"Log format: text or json. (default: text on a terminal, otherwise json)"`
	AccessLog bool      `group:"log" variable:"ACCESS_LOG" help:"Log every request at the info level."`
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

// logFormat is the format of log lines. Empty selects the default.
type logFormat string

const (
	textLog logFormat = "text"
	jsonLog logFormat = "json"
)

func (f *logFormat) UnmarshalText(text []byte) error { return readWord(f, text, "text", "json") }

// logOutput is the queue through which the server writes its log.
type logOutput struct {
	*logs.Queue
	journal bool // the queue writes to the systemd journal
}

// openLog returns a logger that writes to out in the background. The default format is text for a
// terminal and JSON for anything else.
func (l *logging) openLog(out *os.File) (*slog.Logger, *logOutput) {
	format := l.LogFormat
	if format == "" && output.IsTerminal(out) {
		format = textLog
	}
	minLevel := slog.Level(l.LogLevel)
	lines := &logOutput{journal: isJournal(out)}
	lines.Queue = logs.NewQueue(out, func(report io.Writer, dropped uint64) {
		log := slog.New(logHandler(lines.withPriority(report, slog.LevelWarn), format, minLevel))
		log.Warn("log lines were dropped, because the log reader had stalled", "lines", dropped)
	})
	handler := logs.ByLevel(func(level slog.Level) slog.Handler {
		return logHandler(lines.writer(level), format, minLevel)
	})
	return slog.New(handler), lines
}

// writer returns the writer for log lines of the given level. Audit lines get extra space in the
// queue, so they are the last to be dropped when it fills up.
func (o *logOutput) writer(level slog.Level) io.Writer {
	if level == logs.LevelAudit {
		return o.withPriority(o.Important(), level)
	}
	return o.withPriority(o.Queue, level)
}

// withPriority returns a writer that adds the syslog priority of the given level to each line. If
// the log does not go to the systemd journal, it returns w unchanged.
func (o *logOutput) withPriority(w io.Writer, level slog.Level) io.Writer {
	if o.journal {
		return journalWriter{w, level}
	}
	return w
}

// flushTime limits how long an exiting server waits for its log to be read.
const flushTime = time.Second

// end writes err as the last line of the log, and flushes the log.
//
// It returns an error with the exit status of err and an empty message, so that main prints
// nothing. If main wrote to a stderr that is not being read, it would block forever and the process
// would never exit.
func end(lines *logOutput, err error) error {
	lines.BeginShutdown()
	defer lines.Flush(flushTime)
	if err == nil {
		return nil
	}
	if message := exit.OneLine(err); message != "" {
		fmt.Fprintf(lines.writer(slog.LevelError), "holdfast: %s\n", message)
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

// nameAudit prints the level of audit lines as AUDIT instead of ERROR+4.
func nameAudit(groups []string, a slog.Attr) slog.Attr {
	if level, ok := a.Value.Any().(slog.Level); ok && len(groups) == 0 && a.Key == slog.LevelKey && level == logs.LevelAudit {
		a.Value = slog.StringValue("AUDIT")
	}
	return a
}
