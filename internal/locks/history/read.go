package history

import (
	"strings"

	"holdfast"
)

// readAtOnce limits how much a reader copies while the memory is locked, in bytes. A single log may be larger.
const maxCopyBytes = 64 << 10

// Read adds the matching records to a page, and returns it.
func (m *Memory) Read(p *Page) holdfast.History {
	m.lock()
	since := m.beginning()
	deadlocks := append([]byte(nil), m.deadlocks.records...)
	p.deadlocksSince = m.deadlocksSince()
	m.mu.Unlock()
	p.addDeadlocks(deadlocks)
	if p.req.Key != "" {
		var records []byte
		m.lock()
		since = m.sinceFor(p.req.Key)
		if l, ok := m.keys[p.req.Key]; ok {
			records = append(records, l.records...)
		}
		m.mu.Unlock()
		p.addRecords(p.req.Key, records)
		return p.result(since)
	}
	m.eachPart(p.matchesKey, func(part []logCopy) {
		for _, l := range part {
			since = max(since, l.dropped)
			p.addRecords(l.key, l.records)
		}
	})
	return p.result(max(since, m.droppedWith(p.req.Prefix)))
}

// droppedWith returns the latest end of the records of dropped keys, among the keys that may have a prefix.
func (m *Memory) droppedWith(prefix string) (last int64) {
	m.lock()
	defer m.mu.Unlock()
	last = m.beginning()
	for _, g := range m.groups {
		if strings.HasPrefix(g.prefix, prefix) || strings.HasPrefix(prefix, g.prefix) {
			last = max(last, g.dropped)
		}
	}
	return last
}

type logCopy struct {
	key     string
	records []byte
	dropped int64
}

// copies has copies of logs, until the next call of copyPart.
type logBatch struct {
	logs  []logCopy
	space []byte
}

// eachPart yields copies of all logs with matching keys, some at a time, so that the memory is never locked for long. They are valid
// until yield returns.
func (m *Memory) eachPart(matches func(key string) bool, yield func([]logCopy)) {
	var part logBatch
	for i, more := 0, true; more; {
		i, more = m.copyPart(&part, i, matches)
		yield(part.logs)
	}
}

// copyPart copies some logs, starting at index from of m.all. It returns the index of the next log, and whether there are more.
func (m *Memory) copyPart(part *logBatch, from int, matches func(key string) bool) (next int, more bool) {
	part.logs, part.space = part.logs[:0], part.space[:0]
	m.lock()
	defer m.mu.Unlock()
	for next = from; next < min(len(m.all), from+1024) && len(part.space) < maxCopyBytes; next++ {
		if l := m.all[next]; l != nil && matches(l.key) {
			start := len(part.space)
			part.space = append(part.space, l.records...)
			part.logs = append(part.logs, logCopy{l.key, part.space[start:len(part.space):len(part.space)], l.dropped})
		}
	}
	return next, next < len(m.all)
}
