package redisapi

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/internal/platform/stats"
)

// Command outcomes, as reported in metrics and in the access log.
const (
	outcomeOK     = "ok"
	outcomeNone   = "none"   // nil or 0; usually the lock belongs to another client
	outcomeFailed = "failed" // an error reply
)

// otherCommand is the name recorded for all unsupported commands, so that clients cannot create
// arbitrary label values.
const otherCommand = "other"

// Stats is a snapshot of a server's metrics.
type Stats struct {
	Commands    []stats.Outcome // by upper-case command name
	Connections int
}

func newCounters() stats.Outcomes {
	names := slices.AppendSeq(slices.Collect(maps.Keys(commands)), maps.Keys(handlers))
	return stats.NewOutcomes(append(append(names, scriptCommands...), otherCommand), []string{outcomeOK, outcomeNone, outcomeFailed})
}

func outcomeOf(r reply) string {
	_, failed := r.(errorReply)
	all, isList := r.(list)
	switch {
	case failed:
		return outcomeFailed
	case r == nil, r == int64(0), isList && all == nil:
		return outcomeNone
	}
	return outcomeOK
}

// record counts a finished command and writes it to the access log.
func (s *Server) record(from *session, j *job, took time.Duration) {
	name, outcome := j.name, outcomeOf(j.reply)
	byOutcome, known := s.counters[name]
	if !known {
		name = otherCommand
		byOutcome = s.counters[name]
	}
	byOutcome[outcome].Add(int64(took))
	if outcome == outcomeFailed && known {
		s.recordRejection(from, name, j.reply.(errorReply))
	}
	if !s.options.AccessLog {
		return
	}
	// Arguments and the names of unknown commands are never logged, because they may contain keys,
	// or an access token that was sent by mistake.
	s.options.Logger.LogAttrs(s.ctx, slog.LevelInfo, "Redis command",
		slog.String("command", strings.ToLower(name)),
		slog.Int("keys", len(j.keys)),
		slog.String("outcome", outcome),
		slog.Float64("ms", float64(took.Microseconds())/1000),
		slog.String("client", from.shortName()),
		slog.String("remote", from.remote.String()))
}

// Stats returns the current metrics.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{s.counters.Read(), len(s.connections)}
}
