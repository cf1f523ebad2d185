package messages

import (
	"strings"

	"holdfast"
)

const noResponse = " does not answer: "

// NoResponse returns the error with which a client reports that server has not responded.
func NoResponse(cause error, server, reason string) *holdfast.Error {
	return holdfast.Unavailable(cause, "%s%s%s", server, noResponse, reason)
}

// NoResponseReason returns the reason in a message that contains one of [NoResponse], and reports
// whether it does.
func NoResponseReason(message string) (reason string, found bool) {
	_, reason, found = strings.Cut(message, noResponse)
	return reason, found
}

// IsItRunning ends the reason of a [NoResponse] error if the connection was refused.
const IsItRunning = "; is it running there (holdfast serve)?"
