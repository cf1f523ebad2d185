package history

import (
	"bytes"
	"cmp"
	"math/bits"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// DefaultLimit is the default size of a memory, in bytes.
const DefaultLimit = 16 << 20

// Memory remembers past locks. It is safe for concurrent use, except that Add, ContinueAfter, Load and Save must not run at the
// same time. The function that Save returns may run at any time.
type Memory struct {
	mu     sync.Mutex
	limit  int // in bytes
	size   int // of all logs and groups, in bytes
	keys   map[string]*keyLog
	all    []*keyLog // the same logs, in any order, with gaps
	free   []int     // the gaps
	groups map[string]*group
	bySize ranking[group]
	unused []*keyLog // to save allocations

	// since is the time after which the memory has all records, in ms since 1970; zero if it has had no records yet.
	since   int64
	created int64 // when the memory was created, in ms since 1970
	begun   bool  // since is set. Only Add uses it, without the mutex: a reader may change since

	// New records are first collected here, and lock adds them to the logs. The logs are often not in the cache of the processor,
	// and changing many of them in a row takes less time.
	recent        []recentRecord
	recentRecords []byte

	applied   uint64 // the number of the last command that the memory has
	file      fileCoverage
	deadlocks keyLog
	waits     waits
}

// covered says which commands are already in the file from which the memory was read. They are applied again after a restart.
type fileCoverage struct {
	time        int64  // no command in the file is later
	partialUpTo uint64 // the file may have the commands up to this number for some keys only, since the memory changes while it is written
}

type recentRecord struct {
	key  string
	size int   // in recentRecords
	end  int64 // of the hold or the wait, in ms since 1970
	old  bool  // the file may have it
}

// maxRecent limits how long an Add blocks other calls.
const maxRecent = 256

// keyLog has the records of one key.
type keyLog struct {
	key     string
	records []byte // the oldest first; see record.go
	n       int    // number of records
	last    int64  // the end of the last record, in ms since 1970
	dropped int64  // the end of the last record that was dropped; zero for none
	index   int    // in Memory.all
	group   *group
	rank    rank // in group.byRecords, by the number of records
}

// group has the keys with the same [Prefix].
type group struct {
	prefix    string
	size      int   // in bytes
	dropped   int64 // the end of the last record of the keys that are no longer in the memory
	byRecords ranking[keyLog]
	rank      rank // in Memory.bySize
}

// The memory in use may be up to twice the size, since a log has spare capacity for the next records.
const (
	logOverhead   = 240 // bytes of a log in addition to its key and records, with its share of map and slice
	groupOverhead = 400

	// A key may use 1/maxShare of the memory, since readers copy the records of a key while the memory is locked.
	maxShare = 16

	maxUnused = 64  // the number of logs that are kept for reuse
	maxReused = 256 // the maximum capacity of their records
)

// New returns an empty memory. A limit of zero means DefaultLimit. With a negative limit, the memory stays empty.
func New(limit int) *Memory {
	return &Memory{limit: cmp.Or(limit, DefaultLimit), created: time.Now().UnixMilli(), keys: make(map[string]*keyLog), groups: make(map[string]*group)}
}

// Prefix returns the beginning of a key, up to and including the first slash or colon. Without one, it returns "".
func Prefix(key string) string { return key[:strings.IndexAny(key, "/:")+1] }

// Enabled reports whether the memory remembers anything.
func (m *Memory) Enabled() bool { return m.limit > 0 }

// ContinueAfter sets the number of the last command before the next Add, and its time in ms since 1970, or zero if the time is
// not known. If the memory does not have all commands up to this one, records from before may be missing.
func (m *Memory) ContinueAfter(applied uint64, now int64) {
	m.lock()
	defer m.mu.Unlock()
	if applied <= m.applied {
		return
	}
	m.applied = applied
	m.since, m.waits.since = now, now
}

// Known returns since, or the beginning of the memory if since is zero.
func (m *Memory) TimeOrStart(since int64) int64 {
	if since != 0 {
		return since
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.beginning()
}

// beginning returns the time after which the memory is complete, in ms since 1970: the time of its first record, or that of its
// creation if it has had none. The caller must hold the mutex.
func (m *Memory) beginning() int64 { return cmp.Or(m.since, m.created) }

// Add records the holds and requests that a command has ended. applied is the number of the command, and now its time in ms since
// 1970.
func (m *Memory) Add(applied uint64, now int64, out *table.Outcome) {
	if m.limit < 0 {
		return
	}
	if applied <= m.applied && now <= m.file.time {
		return // it is in the file
	}
	m.applied = max(m.applied, applied)
	if out.ClockStep < 0 {
		m.clockSteppedBack(now)
	}
	if m.begun && len(out.Past) == 0 && len(out.Grants) == 0 && out.Status != table.Deadlock {
		return // the usual case for a lock, which needs no mutex
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.begun = true
	if m.since == 0 {
		m.since, m.waits.since = now, now
	}
	for i := range out.Past {
		p := &out.Past[i]
		if p.Since == 0 {
			p.Since = min(m.since, now)
		}
		before := len(m.recentRecords)
		m.recentRecords = appendPast(m.recentRecords, now, p)
		m.recent = append(m.recent, recentRecord{p.Key, len(m.recentRecords) - before, now, m.applied <= m.file.partialUpTo})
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

// setBack follows a wall clock that was set back to now. The memory has all records from here on, so it is not complete only since a time
// to come.
func (m *Memory) clockSteppedBack(now int64) {
	m.lock()
	defer m.mu.Unlock()
	m.since, m.waits.since, m.deadlocks.dropped = min(m.since, now), min(m.waits.since, now), min(m.deadlocks.dropped, now)
	for _, l := range m.keys {
		l.dropped = min(l.dropped, now)
	}
	for _, g := range m.groups {
		g.dropped = min(g.dropped, now)
	}
}

// lock locks the memory for a reader of the logs.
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

// log returns the log of a key, which may be new.
func (m *Memory) log(key string) *keyLog {
	if l, ok := m.keys[key]; ok {
		return l
	}
	g := m.group(Prefix(key))
	var l *keyLog
	if last := len(m.unused) - 1; last >= 0 {
		l, m.unused = m.unused[last], m.unused[:last]
	} else {
		l = &keyLog{}
	}
	*l = keyLog{key: key, records: l.records[:0], group: g, dropped: g.dropped}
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

func (m *Memory) group(prefix string) *group {
	if g, ok := m.groups[prefix]; ok {
		return g
	}
	g := &group{prefix: strings.Clone(prefix)}
	m.groups[g.prefix] = g
	m.resize(g, groupOverhead+len(prefix))
	return g
}

func (m *Memory) resize(g *group, delta int) {
	before := bits.Len(uint(g.size))
	g.size += delta
	m.size += delta
	if class := bits.Len(uint(g.size)); class != before {
		m.bySize.move(g, &g.rank, class)
	}
}

// add appends a record to the log of a key. It makes room if the memory is full.
func (m *Memory) add(r *recentRecord, record []byte) {
	l := m.log(r.key)
	if r.old && bytes.Contains(l.records, record) {
		return // the record was in the file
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
		m.halve(m.bySize.top().byRecords.top())
	}
}

// halve drops the older half of the records of a key, or the key if it has only one.
func (m *Memory) halve(l *keyLog) {
	if l.n < 2 {
		m.dropLog(l)
		return
	}
	before := len(l.records)
	kept, last := dropOldest(l.records, (l.n+1)/2)
	if cap(l.records) > 4*len(kept) {
		l.records = nil // the key is less busy than before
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
		delete(m.groups, g.prefix)
	}
}

// addDeadlock records the cycle of a refused request. Deadlocks have one log for all keys.
func (m *Memory) addDeadlock(now int64, cycle []holdfast.Link) {
	l := &m.deadlocks
	l.records = appendDeadlock(l.records, now, cycle)
	l.n++
	if len(l.records) > m.limit/maxShare {
		kept, last := dropOldest(l.records, (l.n+1)/2)
		l.records, l.n, l.dropped = append([]byte(nil), kept...), l.n/2, last
	}
}

// deadlocksSince returns the time from which on the memory has all deadlocks. Unlike since, waits.since does not depend on the keys that were
// dropped.
func (m *Memory) deadlocksSince() int64 {
	return max(cmp.Or(m.waits.since, m.created), m.deadlocks.dropped)
}

// sinceFor returns the time from which on the memory has all records of a key.
func (m *Memory) sinceFor(key string) int64 {
	if l, ok := m.keys[key]; ok {
		return max(m.beginning(), l.dropped)
	}
	if g, ok := m.groups[Prefix(key)]; ok {
		return max(m.beginning(), g.dropped)
	}
	return m.beginning()
}
