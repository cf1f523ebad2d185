package redisapi

import (
	"errors"
	"os"
	"strings"

	"holdfast"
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
	case code == "WRONGPASS", code == "NOAUTH" && isLockOperation(command):
		s.recordDenial(from, command, holdfast.CodeUnauthenticated)
		return
	case code == "NOPERM" && isLockOperation(command):
		s.recordDenial(from, command, holdfast.CodeForbidden)
		return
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

// isLockOperation reports whether a client that is denied the command is locked out. Health checks,
// consoles and the handshakes of libraries send other commands without credentials in normal use.
func isLockOperation(name string) bool {
	switch name {
	case "LOCK", "EXEC", "WATCH", "SUBSCRIBE", "PSUBSCRIBE", "PUBLISH", "BLPOP", "BRPOP", "BRPOPLPUSH", "SCRIPT":
		return true
	}
	c, inTxn := commands[name]
	return isScript(name) || inTxn && c.keys != noKey
}

// recordDenial records that a command has failed because of the client's credentials.
func (s *Server) recordDenial(from *session, command string, code holdfast.Code) {
	if s.options.Keyring == nil {
		return // a script has made up the error
	}
	denial := rejections.Denial{Code: code, Operation: command, Address: from.remote.String()}
	if from.caller != nil {
		denial.Caller = from.caller.Name()
	}
	s.options.Rejections.RecordDenial(denial)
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
