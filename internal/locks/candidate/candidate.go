// Package candidate tells the candidates of a leader election from other owners. A candidate waits for
// as long as the leader is healthy, so its wait is no sign of a stuck lock.
package candidate

import (
	"strings"

	"holdfast"
)

const (
	// uidMarker starts the last segment of the uid that a client library generates for a candidate.
	uidMarker = "elect-"

	// noteMarker starts the note of any other candidate, such as "holdfast run".
	noteMarker = "election:"
)

// UID marks a generated uid, so "host/42/abc" becomes "host/42/elect-abc". If the result would exceed
// [holdfast.MaxUID], it returns uid unchanged.
func UID(uid string) string {
	if len(uid)+len(uidMarker) > holdfast.MaxUID {
		return uid
	}
	last := strings.LastIndexByte(uid, '/') + 1
	return uid[:last] + uidMarker + uid[last:]
}

// Is reports whether a request with the given uid and note is that of a candidate.
func Is(uid, note string) bool {
	slash := strings.LastIndexByte(uid, '/')
	return slash >= 0 && strings.HasPrefix(uid[slash+1:], uidMarker) || strings.HasPrefix(note, noteMarker)
}
