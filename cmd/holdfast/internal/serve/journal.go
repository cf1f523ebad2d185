package serve

import (
	"io"
	"log/slog"
	"os"

	"holdfast/internal/platform/logs"
)

// isJournal reports whether file is connected to the systemd journal.
func isJournal(file *os.File) bool {
	stream := os.Getenv("JOURNAL_STREAM")
	return stream != "" && stream == fileID(file)
}

// journalWriter prefixes each line with the syslog priority for its level. The journal removes the
// prefix and records the priority; see sd-daemon(3). Each Write must be one whole line.
type journalWriter struct {
	out   io.Writer
	level slog.Level
}

func (w journalWriter) Write(line []byte) (int, error) {
	if _, err := w.out.Write(append([]byte(journalPrefix(w.level)), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}

func journalPrefix(level slog.Level) string {
	switch level {
	case slog.LevelError:
		return "<3>" // LOG_ERR
	case slog.LevelWarn:
		return "<4>" // LOG_WARNING
	case logs.LevelAudit:
		return "<5>" // LOG_NOTICE
	case slog.LevelDebug:
		return "<7>" // LOG_DEBUG
	}
	return "<6>" // LOG_INFO
}
