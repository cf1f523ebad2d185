package raftfix

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Logger forwards the errors of raft and raft-wal to a slog.Logger, as warnings. It logs an error about the same node only once
// in repeatInterval, since raft reports an unreachable node several times a second.
func Logger(logger *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Error, DisableTime: true, Output: slog.NewLogLogger(logger.Handler(), slog.LevelWarn).Writer(),
		Exclude: (&repeatFilter{logged: map[string]time.Time{}}).isRepeated,
	})
}

const repeatInterval = time.Minute

// repeatFilter remembers when each message was logged.
type repeatFilter struct {
	mu     sync.Mutex
	logged map[string]time.Time // by message and node
}

// isRepeated reports whether a message about the same node was logged within repeatInterval, perhaps with another error. It also
// returns true for messages about normal events.
func (f *repeatFilter) isRepeated(_ hclog.Level, message string, args ...any) bool {
	if strings.Contains(fmt.Sprint(args...), ErrNotAdmitted.Error()) {
		return true // as usual while a node joins
	}
	if len(args) > 1 && (args[0] == "peer" || args[0] == "target") {
		message = fmt.Sprint(message, args[1])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if addr, ok := f.logged[message]; ok && now.Sub(addr) < repeatInterval {
		return true
	}
	f.logged[message] = now
	return false
}
