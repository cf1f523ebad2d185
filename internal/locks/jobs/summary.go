package jobs

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast"
)

// A Scan yields the past holds and then the current holds on the keys that match accepts. If it
// yields a hold twice, the later copy counts. The pointer is valid only until yield returns.
type Scan func(match func(key string) bool, yield func(*holdfast.PastHold))

// Summarize returns the jobs among the holds of scan. The request must be in its normal form, and
// visible selects the keys that the caller may list. Summarize leaves Since, Partial and AllKeys to
// the caller.
//
// It scans twice. The first scan keeps a fixed amount of state per job, however many runs the job
// has. The second reads only a few keys of each job that is returned.
func Summarize(scan Scan, req holdfast.JobsRequest, visible func(key string) bool, now time.Time) holdfast.Jobs {
	all := collect(scan, func(key string) bool {
		run, _ := runKey(key)
		_, markOfMark := runKey(run)
		return run != "" && !markOfMark && strings.HasPrefix(run, req.Prefix) && visible(run) && visible(key)
	})

	result := holdfast.Jobs{Now: now.UTC(), Total: len(all), Jobs: []holdfast.Job{}}
	for _, job := range all {
		if IsFailure(job.outcome()) {
			result.Failing++
		}
	}
	all = firstJobs(all, req.Limit)
	resolve(scan, all, visible)
	for _, job := range all {
		result.Jobs = append(result.Jobs, job.summary(now))
	}
	return result
}

// firstJobs returns the first limit jobs in the order of a summary. It avoids sorting all of them,
// because keys such as event/ID/handle make every run a job of its own.
func firstJobs(all []*latest, limit int) []*latest {
	compare := func(a, b *latest) int {
		return cmp.Or(cmp.Compare(rank(a.outcome()), rank(b.outcome())), strings.Compare(a.name, b.name))
	}
	first := make([]*latest, 0, limit+1)
	for _, job := range all {
		if len(first) == limit && compare(job, first[limit-1]) > 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(first, job, compare)
		first = slices.Insert(first, i, job)
		first = first[:min(len(first), limit)]
	}
	return first
}

// rank orders outcomes by how much attention they need.
func rank(outcome holdfast.JobOutcome) int {
	switch outcome {
	case holdfast.JobFailed, holdfast.JobLost:
		return 0
	case holdfast.JobRunning:
		return 1
	case holdfast.JobUnknown:
		return 2
	}
	return 3
}

// latest holds the newest hold of each kind for one job. A field is nil if there is no such hold.
type latest struct {
	name    string
	mark    *holdfast.PastHold // a done mark
	success *holdfast.PastHold // the run that locked mark; set by resolve
	run     *holdfast.PastHold // any run that was not skipped
	skipped *holdfast.PastHold
	failed  *holdfast.PastHold
	lost    *holdfast.PastHold // resolve clears it if the run succeeded before its lock ended
}

// keepNewer stores a copy of h in *kept, unless that has a higher fencing token.
func keepNewer(kept **holdfast.PastHold, h *holdfast.PastHold) {
	if *kept == nil {
		*kept = new(*h)
	} else if h.Version >= (*kept).Version {
		**kept = *h
	}
}

// collect returns the newest holds of each job, in no particular order.
func collect(scan Scan, match func(key string) bool) []*latest {
	var all []*latest
	byName := make(map[string]*latest)
	jobOf := func(key string) *latest {
		name := Name(key)
		job := byName[name]
		if job == nil {
			job = &latest{name: name}
			byName[name] = job
			all = append(all, job)
		}
		return job
	}
	scan(match, func(h *holdfast.PastHold) {
		if key, isMark := runKey(h.Key); isMark {
			if isValidMark(h) {
				keepNewer(&jobOf(key).mark, h)
			}
			return
		}
		h.Outcome, h.Failure = ownOutcome(h)
		if h.Outcome == "" {
			return
		}
		job := jobOf(h.Key)
		switch h.Outcome {
		case holdfast.JobSkipped:
			keepNewer(&job.skipped, h)
			return
		case holdfast.JobFailed:
			keepNewer(&job.failed, h)
		case holdfast.JobLost:
			keepNewer(&job.lost, h)
		}
		keepNewer(&job.run, h)
	})
	return all
}

// outcome returns the outcome of the job's last run. A run that is newer than the newest done mark
// cannot have succeeded, so this needs no second scan.
func (l *latest) outcome() holdfast.JobOutcome {
	switch {
	case l.mark != nil && (l.run == nil || l.mark.Version > l.run.Version):
		return holdfast.JobSucceeded
	case l.run != nil:
		return l.run.Outcome
	}
	return holdfast.JobSkipped
}

// resolve finds the run that locked each job's newest done mark. It also drops a run that only
// seemed lost: a successful run lets its lock expire if it must be held for a minimum time.
func resolve(scan Scan, all []*latest, visible func(key string) bool) {
	byKey := make(map[string]*latest)
	for _, job := range all {
		if job.mark == nil {
			continue
		}
		key, _ := runKey(job.mark.Key)
		byKey[key] = job
		if job.lost != nil {
			byKey[job.lost.Key+DoneSuffix] = job
		}
	}
	if len(byKey) == 0 {
		return
	}
	scan(func(key string) bool { return byKey[key] != nil && visible(key) }, func(h *holdfast.PastHold) {
		job := byKey[h.Key]
		if _, isMark := runKey(h.Key); isMark {
			if job.lost != nil && createdMark(job.lost, h) {
				job.lost = nil
			}
		} else if dependsOnMark(h) && createdMark(h, job.mark) {
			keepNewer(&job.success, h)
		}
	})
}

func (l *latest) summary(now time.Time) holdfast.Job {
	job := holdfast.Job{Name: l.name}
	if l.mark != nil {
		job.LastSuccess = new(l.successfulRun())
	}
	failure := l.failed
	if l.lost != nil && (failure == nil || l.lost.Version > failure.Version) {
		failure = l.lost
	}
	if failure != nil {
		job.LastFailure = new(runOf(failure, now))
	}
	if l.outcome() == holdfast.JobSucceeded {
		job.Last = *job.LastSuccess
	} else {
		job.Last = runOf(cmp.Or(l.run, l.skipped), now)
	}
	return job
}

// successfulRun describes the run that locked l.mark. The run ends with the grant of the mark, even
// if it kept its lock for longer.
func (l *latest) successfulRun() holdfast.JobRun {
	h := cmp.Or(l.success, l.mark)
	key, _ := runKey(l.mark.Key)
	run := holdfast.JobRun{
		Key: key, Outcome: holdfast.JobSucceeded, UID: h.UID, Machine: machine(h.UID), Version: h.Version, Note: h.Note,
		Until: l.mark.From,
	}
	if l.success != nil {
		run.From, run.Duration = h.From, max(0, run.Until.Sub(h.From))
	}
	return run
}

// runOf describes a hold whose Outcome is set. now is the end of the duration if h is still held.
func runOf(h *holdfast.PastHold, now time.Time) holdfast.JobRun {
	_, _, note := parseNote(h.Note)
	end := h.Until
	if h.End == "" {
		end = now
	}
	return holdfast.JobRun{
		Key: h.Key, Outcome: h.Outcome, Failure: h.Failure, UID: h.UID, Machine: machine(h.UID), Version: h.Version, Note: note,
		From: h.From, Until: h.Until, Duration: max(0, end.Sub(h.From)),
	}
}

// ScanOf returns a Scan of holds, which may be in any order.
func ScanOf(holds []holdfast.PastHold) Scan {
	return func(match func(key string) bool, yield func(*holdfast.PastHold)) {
		var h holdfast.PastHold
		for _, h = range holds {
			if match(h.Key) {
				yield(&h)
			}
		}
	}
}
