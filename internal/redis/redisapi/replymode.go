package redisapi

import "strings"

// replyMode is a connection's CLIENT REPLY setting, which decides which commands get a reply.
type replyMode struct {
	off      bool
	skip     bool // suppress the reply to the current command
	skipNext bool
}

const noReply = status("")

// silent reports whether the reply to the current command is suppressed.
func (a *replyMode) silent() bool { return a.off || a.skip }

func (a *replyMode) next() { a.skip, a.skipNext = a.skipNext, false }

// set implements CLIENT REPLY.
func (a *replyMode) set(word string) reply {
	switch strings.ToUpper(word) {
	case "ON":
		*a = replyMode{}
		return ok
	case "OFF":
		a.off = true
	case "SKIP":
		a.skipNext = !a.off
	default:
		return errSyntax
	}
	return noReply
}
