package raftfix

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Logger returns an hclog.Logger that forwards the errors of Raft and raft-wal to logger as
// warnings. Raft reports an unreachable node several times per second, so the same message about
// the same node is logged at most once per repeatInterval.
func Logger(logger *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Error, DisableTime: true, Output: slog.NewLogLogger(logger.Handler(), slog.LevelWarn).Writer(),
		Exclude: (&repeatFilter{logged: map[string]time.Time{}}).isRepeated,
	})
}

const repeatInterval = time.Minute

// repeatFilter remembers when each message was last logged.
type repeatFilter struct {
	mu     sync.Mutex
	logged map[string]time.Time // keyed by message and node
}

// isRepeated reports whether to suppress a message. It suppresses two kinds:
//   - Messages that were already logged for the same node within repeatInterval, even if the
//     attached error was different.
//   - Messages about ErrNotAdmitted, which is not a real problem.
func (f *repeatFilter) isRepeated(_ hclog.Level, message string, args ...any) bool {
	if strings.Contains(fmt.Sprint(args...), ErrNotAdmitted.Error()) {
		return true // expected while a node is joining
	}
	if len(args) > 1 && (args[0] == "peer" || args[0] == "target") {
		message = fmt.Sprint(message, args[1])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if loggedAt, ok := f.logged[message]; ok && now.Sub(loggedAt) < repeatInterval {
		return true
	}
	f.logged[message] = now
	return false
}
