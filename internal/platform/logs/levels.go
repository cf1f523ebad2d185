package logs

import (
	"context"
	"log/slog"
	"slices"
)

// levels are the levels that a server logs at, in ascending order.
var levels = [...]slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError, LevelAudit}

// ByLevel returns a handler that uses a separate handler for each log level. It lets a program send
// each level to a different writer. A single writer cannot tell the levels apart, because the
// handlers of log/slog pass it nothing but bytes.
//
// newHandler is called once for each of slog's four named levels and for [LevelAudit]. A record at
// any other level goes to the handler for the next lower of these levels. A record below LevelDebug
// goes to the debug handler.
func ByLevel(newHandler func(slog.Level) slog.Handler) slog.Handler {
	var h levelHandlers
	for i, level := range levels {
		h[i] = newHandler(level)
	}
	return &h
}

// levelHandlers holds one handler for each element of levels.
type levelHandlers [len(levels)]slog.Handler

func (h *levelHandlers) of(level slog.Level) slog.Handler {
	i := len(levels) - 1
	for i > 0 && level < levels[i] {
		i--
	}
	return h[i]
}

func (h *levelHandlers) Enabled(ctx context.Context, level slog.Level) bool {
	return h.of(level).Enabled(ctx, level)
}

func (h *levelHandlers) Handle(ctx context.Context, r slog.Record) error {
	return h.of(r.Level).Handle(ctx, r)
}

func (h *levelHandlers) WithAttrs(attrs []slog.Attr) slog.Handler {
	// Clone attrs, because each handler takes ownership of the slice that it is given.
	return ByLevel(func(level slog.Level) slog.Handler { return h.of(level).WithAttrs(slices.Clone(attrs)) })
}

func (h *levelHandlers) WithGroup(name string) slog.Handler {
	return ByLevel(func(level slog.Level) slog.Handler { return h.of(level).WithGroup(name) })
}
