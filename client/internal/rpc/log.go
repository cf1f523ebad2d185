package rpc

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// maxLogBacklog is how many records may wait for a blocked handler. Further records are dropped.
const maxLogBacklog = 100

// logger writes to [slog.Default] in the background, in order. A handler can block, for example on
// a full pipe, and that must never delay a failover or a renewal. The zero value is ready to use.
type logger struct {
	records Queue
	backlog atomic.Int32
}

// debug logs a failover decision. The args are key-value pairs, as for [slog.Debug].
func (l *logger) debug(message string, args ...any) { l.write(slog.LevelDebug, message, args...) }

// write queues a record with the current time, and returns immediately.
func (l *logger) write(level slog.Level, message string, args ...any) {
	if l.backlog.Add(1) > maxLogBacklog {
		l.backlog.Add(-1)
		return
	}
	record := slog.NewRecord(time.Now(), level, message, 0)
	record.Add(args...)
	start := l.records.Add(func() {
		defer l.backlog.Add(-1)
		if handler := slog.Default().Handler(); handler.Enabled(context.Background(), level) {
			_ = handler.Handle(context.Background(), record) // there is nowhere to report the error
		}
	})
	if start {
		go l.records.Run()
	}
}
