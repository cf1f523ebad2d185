package serve

import (
	"context"
	"log/slog"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
)

// readyInterval is both the interval between readiness checks and the timeout of each.
const readyInterval = time.Second

// every returns an iterator that yields immediately and then once per interval, until ctx is done.
func every(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for yield() {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// watchReady reports each change in readiness to the log and to the supervisor, until ctx is done.
func watchReady(ctx context.Context, log *slog.Logger, ready func(context.Context) error) {
	was := "unknown"
	for range every(ctx, readyInterval) {
		now := whyNotReady(ctx, ready)
		switch {
		case ctx.Err() != nil:
			return
		case now == was:
		case now == "":
			log.Info("ready")
			notify(log, notifyStatus+"ready")
		default:
			log.Warn("not ready", "reason", now)
			notify(log, notifyStatus+"not ready: "+now)
		}
		was = now
	}
}

// whyNotReady runs the given readiness check. It returns the check's error message, or "" if the
// check succeeds.
func whyNotReady(ctx context.Context, ready func(context.Context) error) string {
	ctx, cancel := context.WithTimeout(ctx, readyInterval)
	defer cancel()
	if err := ready(ctx); err != nil {
		return connect.Message(err)
	}
	return ""
}

// logStopping logs the reason for the shutdown and the current numbers of holds and waiters.
func logStopping(log *slog.Logger, store *store, reason error) {
	ctx, cancel := context.WithTimeout(context.Background(), readyInterval)
	defer cancel()
	attrs := []any{"reason", reason}
	if locks, err := store.locks(ctx); err == nil {
		attrs = append(attrs, "holds", locks.Holds, "waiters", locks.Waiters)
	}
	log.Info("stopping", attrs...)
}
