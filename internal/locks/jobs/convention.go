package jobs

import (
	"strconv"
	"strings"
	"time"

	"holdfast"
)

// DoneSuffix is appended to the key of a run to form the key of its done mark.
const DoneSuffix = "/done"

// runMarker starts the last segment of the uid of a run.
const runMarker = "once-"

// The texts that start the note of a finished run. The user's note, if any, follows noteSeparator.
const (
	failedWithStatus = "failed with status "
	failedWithError  = "failed with error "
	skipped          = "skipped (already done)"
	noteSeparator    = ": "
)

// NoteTTL is the TTL of the lock request with which a run writes its outcome into its note. A
// repeated lock request never shortens a lease, so this TTL only matters if the run's lock has just
// ended. The request then creates a new hold, which this TTL identifies as not being a run.
const NoteTTL = time.Millisecond

// NoteTimeout limits how long a run waits for the server to record its outcome.
const NoteTimeout = time.Second

// RunUID marks a generated uid as that of a run. It returns uid unchanged if the result would be
// too long.
func RunUID(uid string) string {
	if len(uid)+len(runMarker) > holdfast.MaxUID {
		return uid
	}
	last := strings.LastIndexByte(uid, '/') + 1
	return uid[:last] + runMarker + uid[last:]
}

// IsRunUID reports whether uid is marked as that of a run.
func IsRunUID(uid string) bool {
	slash := strings.LastIndexByte(uid, '/')
	return slash >= 0 && strings.HasPrefix(uid[slash+1:], runMarker)
}

// StatusNote returns the note of a run whose command exited with status. Like ErrorNote and
// SkippedNote, it appends the user's note, so the result may exceed [holdfast.MaxNote].
func StatusNote(status int, note string) string {
	return withNote(failedWithStatus+strconv.Itoa(status), note)
}

// ErrorNote returns the note of a run that failed with an error of the named type.
func ErrorNote(errorType, note string) string {
	const maxType = 100 // bytes; the name of a generic or anonymous type can be very long
	errorType = strings.ToValidUTF8(errorType[:min(len(errorType), maxType)], "")
	return withNote(failedWithError+strings.NewReplacer(" ", "", ":", "").Replace(errorType), note)
}

// SkippedNote returns the note of a run that found its job already done.
func SkippedNote(note string) string { return withNote(skipped, note) }

func withNote(outcome, note string) string {
	if note == "" {
		return outcome
	}
	return outcome + noteSeparator + note
}

// parseNote splits a note into the recorded outcome and the user's text. The outcome is empty if
// the note records none.
func parseNote(note string) (outcome holdfast.JobOutcome, failure, userNote string) {
	head, rest, _ := strings.Cut(note, noteSeparator)
	if head == skipped {
		return holdfast.JobSkipped, "", rest
	}
	if status, ok := strings.CutPrefix(head, failedWithStatus); ok && isNumber(status) {
		return holdfast.JobFailed, "status " + status, rest
	}
	if name, ok := strings.CutPrefix(head, failedWithError); ok && name != "" && !strings.Contains(name, " ") {
		return holdfast.JobFailed, name, rest
	}
	return "", "", note
}

// RecordsFailure reports whether note is that of a failed run.
func RecordsFailure(note string) bool {
	outcome, _, _ := parseNote(note)
	return outcome == holdfast.JobFailed
}

func isNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// Name returns the name of the job that key is a run of.
func Name(key string) string {
	if slash := strings.LastIndexByte(key, '/'); slash > 0 {
		return key[:slash]
	}
	return key
}

// runKey returns the key of the run that a done mark belongs to. For any other key, it returns the
// key itself and false.
func runKey(key string) (run string, isMark bool) { return strings.CutSuffix(key, DoneSuffix) }

// machine returns the host in a generated uid, which has the form HOST/PID/RANDOM, or HOST/RANDOM
// in a browser. It returns any other uid unchanged, except for the suffix that some clients add to
// the uid of a done mark.
func machine(uid string) string {
	const minRandom = 16 // the length of the shortest random segment that a client generates
	uid = strings.TrimSuffix(uid, DoneSuffix)
	slash := strings.LastIndexByte(uid, '/')
	if slash <= 0 {
		return uid
	}
	process, random, marked := uid[:slash], uid[slash+1:], IsRunUID(uid)
	slash = strings.LastIndexByte(process, '/')
	hasPID := slash > 0 && isNumber(process[slash+1:])
	switch {
	case hasPID && (marked || len(random) >= minRandom):
		return process[:slash]
	case marked:
		return process
	}
	return uid
}
