package jobs

import (
	"maps"
	"slices"
	"strings"

	"holdfast"
)

// MaxScheduled limits the scheduled jobs that have metrics, because clients choose their names.
const MaxScheduled = 1000

// Monitored selects the jobs that can be late: the expected jobs, and the jobs that may be
// scheduled. It implements [Scope].
type Monitored struct {
	Expected  Expected
	Scheduled []string // the names of the jobs, sorted
}

// Monitored returns the jobs that can be late. Of the scheduled jobs, it returns the first ones by
// name, up to the limit.
func (l *Ledger) Monitored(limit int) Monitored {
	l.mu.Lock()
	expected, names := l.expected, slices.Collect(maps.Keys(l.scheduled))
	l.mu.Unlock()
	slices.Sort(names)
	return Monitored{Expected: expected, Scheduled: names[:min(len(names), limit)]}
}

// Allows implements [Scope].
func (m Monitored) Allows(key string) bool {
	run, _ := runKey(key)
	_, found := slices.BinarySearch(m.Scheduled, Name(run))
	return found || m.Expected.Allows(key)
}

// Covers implements [Scope] for the results of [Monitored.Prefixes].
func (m Monitored) Covers(prefix string) bool { return m.Allows(prefix) }

// Prefixes returns one key prefix for each job, starting with the expected jobs.
func (m Monitored) Prefixes() []string {
	prefixes := m.Expected.Prefixes()
	for _, name := range m.Scheduled {
		prefixes = append(prefixes, name+"/")
	}
	return prefixes
}

// trackSchedule updates l.scheduled after e, which is not an expected job, has changed.
func (l *Ledger) trackSchedule(e *entry) {
	if !e.mayBeScheduled() {
		delete(l.scheduled, e.id.name)
		return
	}
	if l.scheduled == nil {
		l.scheduled = make(map[string]struct{})
	}
	l.scheduled[e.id.name] = struct{}{}
}

// mayBeScheduled reports whether the entry may belong to a scheduled job. A done mark reaches the
// ledger only when it ends. Until then, only the key of the job's last run suggests a schedule.
func (e *entry) mayBeScheduled() bool {
	if e.mark != nil && strings.HasPrefix(e.mark.Note, dueBy) {
		return true
	}
	// An ended mark with such a key and no due time shows that the user composes these keys.
	return isNewer(e.unlocked, e.mark) && hasScheduledKey(e.unlocked) && (e.mark == nil || !hasScheduledKey(e.mark))
}

// hasScheduledKey reports whether h is the run or the done mark of a [ScheduledKey].
func hasScheduledKey(h *holdfast.PastHold) bool {
	run, _ := runKey(h.Key)
	_, found := ScheduledTime(run)
	return found
}
