package jobs

import (
	"slices"
	"strings"

	"holdfast"
)

// mayBeRun reports whether h could be the lock of a job run, judging by its key, mode, TTL and the
// way it ended. It does not examine the uid or the note.
func mayBeRun(h *holdfast.PastHold) bool {
	_, isMark := runKey(h.Key)
	return !isMark && h.Mode == holdfast.Exclusive && h.End != holdfast.EndUndelivered && h.Exp != NoteTTL
}

// ownOutcome determines the outcome of a job run by looking only at h, the run's own lock. It
// returns "" if h is not recognized as a run.
//
// A successful run records its success by locking a separate key, KEY/done, which ownOutcome does
// not examine. Only the results that the note records are therefore final. With any other
// result, the run may in fact have succeeded.
func ownOutcome(h *holdfast.PastHold) (outcome holdfast.JobOutcome, failure string) {
	if !mayBeRun(h) {
		return "", ""
	}
	if outcome, failure, _ := parseNote(h.Note); outcome != "" {
		return outcome, failure
	}
	switch {
	case !IsRunUID(h.UID):
		return "", ""
	case h.End == "":
		return holdfast.JobRunning, ""
	case h.End == holdfast.EndExpired || h.End == holdfast.EndForced:
		return holdfast.JobLost, ""
	}
	return holdfast.JobUnknown, ""
}

// classify sets h.Outcome and h.Failure with ownOutcome, and reports whether h is a run, a dismissal
// or a valid done mark.
func classify(h *holdfast.PastHold) bool {
	h.Outcome, h.Failure = ownOutcome(h)
	key, isMark := runKey(h.Key)
	if !isMark {
		return h.Outcome != ""
	}
	_, markOfMark := runKey(key)
	return key != "" && !markOfMark && isValidMark(h)
}

// dependsOnMark reports whether the caller must look at KEY/done to learn the outcome of h. That is
// the case if h could be a job run and its note records no outcome.
func dependsOnMark(h *holdfast.PastHold) bool {
	noted, _, _ := parseNote(h.Note)
	return noted == "" && mayBeRun(h)
}

// isValidMark reports whether the given hold on KEY/done can serve as the record of a success. It
// returns false in two cases:
//   - The grant was revoked.
//   - The time of the grant is unknown. With the Redis backend, this happens if the server saw
//     only the end of the hold.
func isValidMark(mark *holdfast.PastHold) bool {
	onlyEndKnown := mark.End != "" && mark.Exp == 0 && mark.From.Equal(mark.Until)
	return mark.End != holdfast.EndUndelivered && !onlyEndKnown
}

// createdMark reports whether the job run h created the given hold on KEY/done to record its
// success. It returns true if the same machine locked KEY/done while the run held its own lock.
// Clocks can be wrong, so createdMark orders the two holds by their fencing tokens where possible.
func createdMark(h, mark *holdfast.PastHold) bool {
	switch {
	case mark.Version <= h.Version:
		return false
	case h.End != "" && h.Newest > 0 && mark.Version > h.Newest:
		return false
	case h.End != "" && h.Newest == 0 && mark.From.After(h.Until):
		return false
	}
	return isValidMark(mark) && machine(mark.UID) == machine(h.UID)
}

// Annotate sets the Outcome and Failure fields of the job runs in page. It calls readMarks at most
// once, with distinct KEY/done keys. readMarks must return the current and past holds on those
// keys.
func Annotate(page *holdfast.History, readMarks func(keys []string) ([]holdfast.PastHold, error)) error {
	holds := make([]*holdfast.PastHold, 0, len(page.Holds)+1)
	for i := range page.Holds {
		holds = append(holds, &page.Holds[i])
	}
	if page.Before != nil {
		holds = append(holds, page.Before)
	}

	var keys []string
	for _, h := range holds {
		h.Outcome, h.Failure = ownOutcome(h)
		if dependsOnMark(h) && len(h.Key)+len(DoneSuffix) <= holdfast.MaxKey {
			keys = append(keys, h.Key+DoneSuffix)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	marks, err := readMarks(slices.Compact(keys))
	if err != nil {
		return err
	}

	marksByRun := make(map[string][]*holdfast.PastHold)
	for i := range marks {
		key, _ := runKey(marks[i].Key)
		marksByRun[key] = append(marksByRun[key], &marks[i])
	}
	for _, h := range holds {
		createdByRun := func(mark *holdfast.PastHold) bool { return createdMark(h, mark) }
		if slices.ContainsFunc(marksByRun[h.Key], createdByRun) && dependsOnMark(h) {
			h.Outcome = holdfast.JobSucceeded
		}
	}
	return nil
}

// IsFailure reports whether a run with this outcome needs attention: it failed or was lost.
func IsFailure(outcome holdfast.JobOutcome) bool {
	return outcome == holdfast.JobFailed || outcome == holdfast.JobLost
}

// Concerns reports whether a hold looks like a run, a dismissal or a done mark. It is cheap enough
// to run on every lock.
func Concerns(h *holdfast.Hold) bool {
	return strings.HasSuffix(h.Key, DoneSuffix) || IsRunUID(h.UID) || strings.HasPrefix(h.Note, skipped) ||
		strings.HasPrefix(h.Note, failedWithStatus) || strings.HasPrefix(h.Note, failedWithError) || RecordsDismissal(h.Note)
}
