package jobs

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast"
)

// A Scan yields the past holds and then the current holds on the keys for which match returns true.
// If it yields a hold twice, the later copy takes precedence. The pointer is valid only until yield
// returns.
type Scan func(match func(key string) bool, yield func(*holdfast.PastHold))

// Summarize returns a summary of the jobs, based on the holds that the given Scan yields. req must
// be normalized. The visible argument selects the keys that the caller may list. The caller must
// fill in the Since, Partial and AllKeys fields of the result.
//
// Summarize scans twice. The first scan keeps a fixed amount of state per job, however many runs
// the job has. The second scan reads only a few keys of each job in the result.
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

// firstJobs returns the jobs that sort first by [rank] and then by name, up to the given limit. It
// avoids sorting all jobs, because there can be very many. For example, with keys such as
// event/ID/handle, every run is a separate job.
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

// The latest type stores the newest hold of each kind for one job. A field is nil if there is no
// such hold.
type latest struct {
	name    string
	mark    *holdfast.PastHold // the done mark: a hold on KEY/done, which records a success
	success *holdfast.PastHold // the run that created the done mark; set by resolve
	run     *holdfast.PastHold // a run with any outcome except skipped
	skipped *holdfast.PastHold
	failed  *holdfast.PastHold
	// lost is a run whose lock expired or was force-released. If the run turns out to have
	// succeeded, resolve clears this field.
	lost *holdfast.PastHold
}

// keepNewer keeps whichever of two holds has the higher fencing token. It stores a copy of h in
// *kept if *kept is nil, or if h's token is at least as high.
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

// outcome returns the outcome of the job's last run. A run that succeeds locks KEY/done after its
// own key, so l.mark then has a higher fencing token than l.run. outcome does not use l.success, so
// it can be called before resolve.
func (l *latest) outcome() holdfast.JobOutcome {
	switch {
	case l.mark != nil && (l.run == nil || l.mark.Version > l.run.Version):
		return holdfast.JobSucceeded
	case l.run != nil:
		return l.run.Outcome
	}
	return holdfast.JobSkipped
}

// resolve performs the second of Summarize's two scans. For each job, it finds the last successful
// run and stores it in the success field. That is the run that created the newest hold on KEY/done.
//
// resolve also clears a job's lost field if the run stored there in fact succeeded. A run that must
// keep its lock for a minimum time lets the lock expire instead of unlocking it. Such a run looks
// lost even after a success.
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

// successfulRun describes the job's last successful run, which created the KEY/done hold in l.mark.
// The run's end time is when it locked KEY/done, even if it kept its own lock for longer.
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

// runOf converts h to a JobRun. h.Outcome must be set. If h is still held, the duration is measured
// up to the given time.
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

// ScanOf returns a Scan that yields the given holds. They may be in any order.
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
