package redisapi

import (
	"errors"
	"os"
	"strings"

	"holdfast/internal/locks/rejections"
)

// recordRejection records the error reply to a supported command, unless the reply reports an
// ordinary mistake such as a syntax error, or the server is stopping.
func (s *Server) recordRejection(from *session, command string, failure errorReply) {
	if s.stopped.Err() != nil {
		return
	}
	code, detail, _ := strings.Cut(string(failure), " ")
	var reason rejections.Reason
	switch {
	case failure == errContention:
		reason = rejections.Contention
	case code == "TRYAGAIN", code == "UNKNOWN":
		if from.disconnected.Err() != nil {
			return // the command failed because its client has left
		}
		reason = rejections.Unavailable
	case code != "UNSUPPORTED":
		return
	default:
		reason = rejections.OfTableLimit(detail)
		if reason == "" {
			// The reply may quote the command's arguments, which must stay out of the log.
			reason, detail = rejections.Unsupported, "the reply to "+command+" was UNSUPPORTED"
		}
	}
	// A script can return any text as an error, so limit the length.
	const maxDetail = 1024
	s.options.Rejections.Record(reason, from.remote.String(), detail[:min(len(detail), maxDetail)])
}

// recordReadError records that the connection ends with err because a command is too long or has
// not arrived in time. It ignores other errors, and clients that have not authenticated.
func (c *connection) recordReadError(err error) {
	if c.session == nil || !c.authenticated() || c.server.stopped.Err() != nil {
		return
	}
	switch {
	case errors.Is(err, errCommandTooLong):
		c.server.options.Rejections.Record(rejections.RequestSize, c.remote.String(), "a Redis command is too long")
	case errors.Is(err, os.ErrDeadlineExceeded) && len(c.reader.rest) > 0:
		c.server.options.Rejections.Record(rejections.RequestTimeout, c.remote.String(), "a Redis command did not arrive in time")
	}
}
