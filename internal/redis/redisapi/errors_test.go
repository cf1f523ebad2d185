package redisapi

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// A default TTL above the limit is the only way for a write to fail after MSET has validated its keys.
func TestMSETReportsFailedWrite(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{DefaultTTL: 2 * holdfast.MaxExp, Logger: slog.New(slog.DiscardHandler)}), `
		MSET a 1 b 2    → -UNSUPPORTED invalid expire time…
		MSETNX a 1 b 2  → -UNSUPPORTED invalid expire time…
		EXISTS a b      → 0`)
}

func TestMultiKeyWritesHandleRepeatedKeys(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		MSET a 1 b 2 a 3  → +OK
		MGET a b          → [3 2]
		DEL a free a b    → 2
		EXISTS a b        → 0`)
}

// logLines is a log destination that sends each line to a channel.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestFencingTokenIsIssuedIfItsTemporaryLockCannotBeReleased(t *testing.T) {
	lines := make(logLines, 100)
	logger := slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c := dial(t, serve(t, failingUnlock{newMemory(t)}, Options{Logger: logger}))

	result := c.eval(fencedLock, "job", "tokens", "|", "owner")
	if token, err := strconv.ParseUint(result, 10, 64); err != nil || token <= 1 {
		t.Errorf("token: got %s, want a version", result)
	}
	var log string
	for len(lines) > 0 {
		log += <-lines
	}
	if want := "cannot release the temporary lock"; !strings.Contains(log, want) {
		t.Errorf("log: got %q, want a line with %q", log, want)
	}
}

// failingUnlock is a store whose Unlock always fails.
type failingUnlock struct{ storeapi.Store }

func (failingUnlock) Unlock(context.Context, holdfast.UnlockRequest) ([]string, error) {
	return nil, errLost
}
