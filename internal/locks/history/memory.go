package history

import (
	"bytes"
	"cmp"
	"math/bits"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/table"
)

// DefaultLimit is the default size limit of an in-memory history, in bytes.
const DefaultLimit = 16 << 20

// Memory is a size-limited, in-memory history of locks. It is safe for concurrent use, except that
// calls of Add, ContinueAfter, Load and Save must be serialized. The function that Save returns may
// run at any time.
//
// All times are Unix milliseconds.
type Memory struct {
	mu    sync.Mutex
	limit int // in bytes
	size  int // total size of all logs and groups, in bytes
	keys  map[string]*keyLog
	all   []*keyLog // the same logs as in m.keys, at stable indexes, with nil in unused slots
	free  []int     // indexes of the unused slots in m.all
	// locks and runs are the pools of ordinary keys and of the keys of jobs.
	locks, runs *pool
	unused      []*keyLog // evicted logs, kept for reuse

	// since is the time after which the history has no gaps, or zero if nothing has been recorded
	// yet.
	since   int64
	created int64 // when New was called
	// begun is set once [Memory.Add] has initialized m.since. No other method uses this flag, so it
	// needs no mutex.
	begun bool

	// These two fields buffer new records until [Memory.lock] moves them to the logs of their keys.
	// A log is usually not in the CPU cache, and updating many logs in one batch is faster than
	// updating one per command.
	recent        []recentRecord
	recentRecords []byte

	applied   uint64 // index of the last command recorded
	file      fileCoverage
	deadlocks keyLog
	waits     waits

	ledger jobs.Ledger // has its own mutex, and does not count toward limit
}

// fileCoverage describes which commands the loaded history file already contains. After a restart,
// those commands are replayed from the Raft log, and they must not be recorded twice.
type fileCoverage struct {
	time int64 // no command in the file is later than this
	// partialUpTo is the index of the last command that the file may contain only in part. The file
	// is written key by key, while commands continue to be applied. For a command from that period,
	// the file may therefore have the records of some keys and lack those of others.
	partialUpTo uint64
}

type recentRecord struct {
	key  string
	size int   // length of the record in recentRecords
	end  int64 // when the hold or wait ended
	old  bool  // the record may be a duplicate of one that was loaded from the history file
	job  bool  // the record belongs to a job; see [jobs.Concerns]
}

// maxRecent is the number of buffered records that triggers a flush. It bounds how long Add holds
// the mutex.
const maxRecent = 256

// keyLog holds the records of one key.
type keyLog struct {
	key     string
	records []byte // oldest first; see record.go
	n       int    // number of records
	last    int64  // end time of the newest record
	dropped int64  // end time of the newest dropped record, or zero
	index   int    // position in Memory.all
	group   *group
	rank    rank // position in group.byRecords
}

// These constants control how the history measures and limits its size. Actual memory use can reach
// twice the measured size, because the slices of records have spare capacity.
const (
	logOverhead   = 240 // bytes per log beyond its key and records, including index entries
	groupOverhead = 400

	// One key may use at most 1/maxShare of the limit, because readers copy a key's records while
	// holding the mutex.
	maxShare = 16

	maxUnused = 64  // maximum number of logs kept for reuse
	maxReused = 256 // an evicted log is reused only if its buffer has at most this many bytes
)

// New returns an empty history. The argument is its approximate size limit in bytes. Zero selects
// DefaultLimit, and a negative limit disables recording.
func New(limit int) *Memory {
	return &Memory{limit: cmp.Or(limit, DefaultLimit), created: time.Now().UnixMilli(), keys: make(map[string]*keyLog), locks: newPool(), runs: newPool()}
}

// Prefix returns key up to and including its first slash or colon, or "" if it has neither.
func Prefix(key string) string { return key[:strings.IndexAny(key, "/:")+1] }

// Enabled reports whether recording is enabled.
func (m *Memory) Enabled() bool { return m.limit > 0 }

// ContinueAfter must be called when a snapshot is loaded, because the history does not see the
// commands that the snapshot replaces. The arguments are the index and the time of the snapshot's
// last command. The time is zero if unknown.
//
// If the history has not recorded all commands up to that index, it has a gap. It then claims to be
// complete only from the given time onward.
func (m *Memory) ContinueAfter(index uint64, now int64) {
	m.lock()
	defer m.mu.Unlock()
	if index <= m.applied {
		return
	}
	m.applied = index
	m.since, m.waits.since = now, now
	m.MissedRuns(m.completeSince())
}

// TimeOrStart supplies a substitute for an unknown time. If millis is zero, which means unknown, it
// returns the time since which the history is complete. Otherwise it returns millis.
func (m *Memory) TimeOrStart(millis int64) int64 {
	if millis != 0 {
		return millis
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.completeSince()
}

// completeSince returns the time after which the history has no gaps. If nothing has been recorded
// yet, that is the time at which m was created. The caller must hold mu.
func (m *Memory) completeSince() int64 { return cmp.Or(m.since, m.created) }

// Add records the holds, waits and deadlock in a command's outcome. The first two arguments are the
// index and the time of the command.
func (m *Memory) Add(applied uint64, now int64, out *table.Outcome) {
	if m.limit < 0 {
		return
	}
	if applied <= m.applied && now <= m.file.time {
		return // the command is being replayed, and the loaded history file already has its records
	}
	m.applied = max(m.applied, applied)
	if out.ClockStep < 0 {
		m.clockSteppedBack(now)
	}
	if m.begun && len(out.History) == 0 && len(out.Grants) == 0 && out.Status != table.Deadlock {
		return // nothing to record, as for most Lock commands, so skip the mutex
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.begun = true
	if m.since == 0 {
		m.since, m.waits.since = now, now
	}
	for i := range out.History {
		p := &out.History[i]
		if p.Since == 0 {
			p.Since = min(m.since, now)
		}
		before := len(m.recentRecords)
		m.recentRecords = appendPast(m.recentRecords, now, p)
		isJob := jobs.Concerns(&p.Hold)
		m.recent = append(m.recent, recentRecord{p.Key, len(m.recentRecords) - before, now, m.applied <= m.file.partialUpTo, isJob})
		if isJob && p.End != "" {
			m.ledger.Add(pastHold(p, now))
		}
		if p.End == "" {
			m.waits.add(p.Key, now, now-max(p.Since, out.LeaderSince))
		}
	}
	for i := range out.Grants {
		for _, token := range out.Grants[i].Tokens {
			m.waits.add(token.Key, now, min(out.Grants[i].Waited, now-out.LeaderSince))
		}
	}
	if out.Status == table.Deadlock {
		m.addDeadlock(now, out.Cycle)
	}
	if len(m.recent) >= maxRecent {
		m.addRecent()
	}
}

// clockSteppedBack handles a wall clock that has jumped back. The history stores several times that
// mean "no records are missing after this point". After the jump they may lie in the future, so
// clockSteppedBack caps them at the current time.
func (m *Memory) clockSteppedBack(now int64) {
	m.lock()
	defer m.mu.Unlock()
	m.since, m.waits.since, m.deadlocks.dropped = min(m.since, now), min(m.waits.since, now), min(m.deadlocks.dropped, now)
	for _, l := range m.keys {
		l.dropped = min(l.dropped, now)
	}
	for g := range m.eachGroup {
		g.dropped = min(g.dropped, now)
	}
	m.ledger.UpdateGaps(func(gaps *jobs.Gaps) {
		gaps.Missed, gaps.Evicted = earlier(gaps.Missed, timeOf(now)), earlier(gaps.Evicted, timeOf(now))
	})
}

// lock acquires mu and flushes the buffered records, so that the logs are up to date.
func (m *Memory) lock() {
	m.mu.Lock()
	m.addRecent()
}

func (m *Memory) addRecent() {
	records := m.recentRecords
	for i := range m.recent {
		r := &m.recent[i]
		m.add(r, records[:r.size])
		records = records[r.size:]
	}
	clear(m.recent)
	m.recent, m.recentRecords = m.recent[:0], m.recentRecords[:0]
}

// log returns the log of key, creating it if necessary. isJob selects the pool of a new log.
func (m *Memory) log(key string, isJob bool) *keyLog {
	if l, ok := m.keys[key]; ok {
		return l
	}
	own, other := m.locks, m.runs
	if isJob {
		own, other = other, own
	}
	g := m.group(own, Prefix(key))
	var l *keyLog
	if last := len(m.unused) - 1; last >= 0 {
		l, m.unused = m.unused[last], m.unused[:last]
	} else {
		l = &keyLog{}
	}
	*l = keyLog{key: key, records: l.records[:0], group: g, dropped: max(g.dropped, other.dropped(g.prefix))}
	m.keys[key] = l
	if last := len(m.free) - 1; last >= 0 {
		l.index, m.free = m.free[last], m.free[:last]
		m.all[l.index] = l
	} else {
		l.index = len(m.all)
		m.all = append(m.all, l)
	}
	m.resize(g, logOverhead+len(key))
	return l
}

func (m *Memory) group(p *pool, prefix string) *group {
	if g, ok := p.groups[prefix]; ok {
		return g
	}
	g := &group{pool: p, prefix: strings.Clone(prefix)}
	p.groups[g.prefix] = g
	m.resize(g, groupOverhead+len(prefix))
	return g
}

func (m *Memory) resize(g *group, delta int) {
	before := bits.Len(uint(g.size))
	g.size += delta
	g.pool.size += delta
	m.size += delta
	if class := bits.Len(uint(g.size)); class != before {
		g.pool.bySize.move(g, &g.rank, class)
	}
}

// add appends a record to its key's log, and evicts old records if the history exceeds its size
// limit.
func (m *Memory) add(r *recentRecord, record []byte) {
	l := m.log(r.key, r.job)
	if r.old && bytes.Contains(l.records, record) {
		return // the record was already loaded from the history file
	}
	l.records = append(l.records, record...)
	l.last = r.end
	l.n++
	if l.n&(l.n-1) == 0 {
		l.group.byRecords.move(l, &l.rank, bits.Len(uint(l.n)))
	}
	m.resize(l.group, len(record))
	if len(l.records) > m.limit/maxShare {
		m.halve(l)
	}
	m.evict()
}

func (m *Memory) evict() {
	for m.size > m.limit && len(m.keys) > 0 {
		larger := m.locks
		if m.runs.size > larger.size {
			larger = m.runs
		}
		m.halve(larger.bySize.top().byRecords.top())
	}
}

// halve drops the older half of l's records, or the whole log if it has only one.
func (m *Memory) halve(l *keyLog) {
	if l.n < 2 {
		m.dropLog(l)
		return
	}
	before := len(l.records)
	kept, last := dropOldest(l.records, (l.n+1)/2)
	if cap(l.records) > 4*len(kept) {
		l.records = nil // free the spare capacity of a key that has become less busy
	}
	l.records, l.n = append(l.records[:0], kept...), l.n/2
	l.dropped = max(l.dropped, last)
	l.group.byRecords.move(l, &l.rank, bits.Len(uint(l.n)))
	m.resize(l.group, len(l.records)-before)
}

func (m *Memory) dropLog(l *keyLog) {
	g := l.group
	g.dropped = max(g.dropped, l.dropped, l.last)
	l.rank.leave()
	delete(m.keys, l.key)
	m.all[l.index] = nil
	m.free = append(m.free, l.index)
	m.resize(g, -logOverhead-len(l.key)-len(l.records))
	if cap(l.records) <= maxReused && len(m.unused) < maxUnused {
		*l = keyLog{records: l.records[:0]}
		m.unused = append(m.unused, l)
	}
	if g.byRecords.top() == nil {
		m.since = max(m.since, g.dropped)
		m.resize(g, -g.size)
		g.rank.leave()
		delete(g.pool.groups, g.prefix)
	}
}

// addDeadlock records the cycle of a rejected request. All deadlocks share one log.
func (m *Memory) addDeadlock(now int64, cycle []holdfast.Link) {
	l := &m.deadlocks
	l.records = appendDeadlock(l.records, now, cycle)
	l.n++
	if len(l.records) > m.limit/maxShare {
		kept, last := dropOldest(l.records, (l.n+1)/2)
		l.records, l.n, l.dropped = append([]byte(nil), kept...), l.n/2, last
	}
}

// deadlocksSince returns the time after which no deadlock is missing from the history.
//
// It takes the start of recording from m.waits.since. It cannot use m.since, which also advances
// when keys are evicted, because evicting a key removes no deadlocks.
func (m *Memory) deadlocksSince() int64 {
	return max(cmp.Or(m.waits.since, m.created), m.deadlocks.dropped)
}

// completeSinceForKey returns the time after which no record of key is missing from the history.
func (m *Memory) completeSinceForKey(key string) int64 {
	if l, ok := m.keys[key]; ok {
		return max(m.completeSince(), l.dropped)
	}
	return max(m.completeSince(), m.locks.dropped(Prefix(key)), m.runs.dropped(Prefix(key)))
}
