package logs

import (
	"log/slog"
	"strings"
	"testing"
)

func TestByLevelPassesEachRecordToOneHandler(t *testing.T) {
	for level, want := range map[slog.Level]slog.Level{
		slog.LevelDebug - 4: slog.LevelDebug,
		slog.LevelDebug:     slog.LevelDebug,
		slog.LevelInfo:      slog.LevelInfo,
		slog.LevelWarn - 1:  slog.LevelInfo,
		slog.LevelWarn:      slog.LevelWarn,
		slog.LevelError:     slog.LevelError,
		LevelAudit:          LevelAudit,
	} {
		var out strings.Builder
		handler := ByLevel(func(level slog.Level) slog.Handler {
			text := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug - 4})
			return text.WithAttrs([]slog.Attr{slog.Any("handler", level)})
		})
		slog.New(handler).With("a", 1).WithGroup("g").Log(t.Context(), level, "m", "b", 2)
		_, got, _ := strings.Cut(out.String(), "msg=m ")
		if want := "handler=" + want.String() + " a=1 g.b=2\n"; got != want {
			t.Errorf("level %v: the output ends with %q, want %q", level, got, want)
		}
	}
}
