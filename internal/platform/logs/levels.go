package logs

import (
	"context"
	"log/slog"
	"slices"
)

// levels are the levels that a server logs at, in ascending order.
var levels = [...]slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError, LevelAudit}

// ByLevel returns a handler that passes each record to the handler that newHandler has created for
// the record's level. The handlers of log/slog give their writer nothing but bytes, so this is how
// a writer learns the level of a line.
//
// newHandler is called once for each of slog's four named levels and for [LevelAudit]. A record at
// any other level goes to the handler for the next lower of these, or else to the one for debug.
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
	// Each handler owns the slice that it is given.
	return ByLevel(func(level slog.Level) slog.Handler { return h.of(level).WithAttrs(slices.Clone(attrs)) })
}

func (h *levelHandlers) WithGroup(name string) slog.Handler {
	return ByLevel(func(level slog.Level) slog.Handler { return h.of(level).WithGroup(name) })
}
