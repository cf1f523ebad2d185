package jobs

import (
	"slices"

	"holdfast"
)

// mayBeRun reports whether h can be a run, whatever its uid and note are.
func mayBeRun(h *holdfast.PastHold) bool {
	_, isMark := runKey(h.Key)
	return !isMark && h.Mode == holdfast.Exclusive && h.End != holdfast.EndUndelivered && h.Exp != NoteTTL
}

// ownOutcome returns the outcome that follows from h alone, or "" if h is not recognizably a run.
// Unless the outcome is JobFailed or JobSkipped, a done mark can still prove that h succeeded.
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

// dependsOnMark reports whether a done mark could prove that h succeeded.
func dependsOnMark(h *holdfast.PastHold) bool {
	noted, _, _ := parseNote(h.Note)
	return noted == "" && mayBeRun(h)
}

// isValidMark reports whether mark, a hold on a KEY/done key, tells when a run succeeded. A server
// with the Redis backend may have seen only the end of a hold; it then knows neither its TTL nor
// when it was granted.
func isValidMark(mark *holdfast.PastHold) bool {
	onlyEndKnown := mark.End != "" && mark.Exp == 0 && mark.From.Equal(mark.Until)
	return mark.End != holdfast.EndUndelivered && !onlyEndKnown
}

// createdMark reports whether mark was locked by the machine of h while h was held. It compares fencing
// tokens where it can, because they order grants exactly and clocks do not.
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

// Annotate sets Outcome and Failure in the holds of page that are runs. It calls readMarks at most
// once, with distinct KEY/done keys. readMarks must return the current and past holds on those keys.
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
