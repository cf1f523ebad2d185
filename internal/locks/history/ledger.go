package history

import (
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/table"
)

// Ledger returns the ledger that keeps the latest outcomes of jobs.
func (m *Memory) Ledger() *jobs.Ledger { return &m.ledger }

// MissedRuns records that the ledger may lack holds that ended before the given time.
func (m *Memory) MissedRuns(before int64) {
	m.ledger.UpdateGaps(func(gaps *jobs.Gaps) { gaps.Missed = later(gaps.Missed, timeOf(before)) })
}

// AppendLedger appends the ledger, as parts of a history file.
func (m *Memory) AppendLedger(b []byte) []byte {
	// Read Missed before the holds and Evicted after them, so that a concurrent MergeLedger or
	// eviction cannot make the holds look more complete than they are.
	missed := m.ledger.Gaps().Missed
	m.ledger.Scan()(anyKey, func(h *holdfast.PastHold) {
		p := table.HistoryRecord{
			Hold:  holdfast.Hold{Key: h.Key, UID: h.UID, Mode: h.Mode, Version: h.Version, Exp: h.Exp, Note: h.Note},
			Since: h.From.UnixMilli(), End: h.End, Counter: h.Newest,
		}
		b = appendPart(b, partRun, func(b []byte) []byte { return appendPast(appendText(b, h.Key), h.Until.UnixMilli(), &p) })
	})
	return appendPart(b, partGaps, func(b []byte) []byte {
		return appendNumbers(b, uint64(max(0, missed.UnixMilli())), uint64(max(0, m.ledger.Gaps().Evicted.UnixMilli())))
	})
}

// MergeLedger fills the gap that ended at the given time. The data is the result of AppendLedger on
// another node, which must have applied all commands up to that time.
func (m *Memory) MergeLedger(data []byte, gapEnd time.Time) error {
	var saved savedLedger
	for parts := (reader{rest: data}); len(parts.rest) > 0; {
		part := parts.bytes()
		if len(part) == 0 {
			return ErrDamaged
		}
		in := reader{rest: part[1:]}
		saved.readPart(part[0], &in)
		if in.failed {
			return ErrDamaged
		}
	}
	if saved.gaps == nil {
		return ErrDamaged
	}
	m.ledger.AddAll(saved.holds)
	m.ledger.UpdateGaps(func(gaps *jobs.Gaps) {
		gaps.Evicted = later(gaps.Evicted, saved.gaps.Evicted)
		if !gaps.Missed.After(gapEnd) { // no new gap has opened in the meantime
			gaps.Missed = earlier(gaps.Missed, saved.gaps.Missed)
		}
	})
	return nil
}

// savedLedger is the decoded result of AppendLedger.
type savedLedger struct {
	holds []holdfast.PastHold
	gaps  *jobs.Gaps // nil if the input has no ledger
}

func (s *savedLedger) readPart(kind byte, in *reader) {
	switch kind {
	case partRun:
		key := in.text()
		r, _, err := readRecord(in.rest)
		if err != nil || r.past.End == "" || holdfast.ValidKey(key) != nil {
			in.failed = true
			return
		}
		r.past.Key = key
		s.holds = append(s.holds, pastHold(&r.past, r.end))
	case partGaps:
		s.gaps = &jobs.Gaps{Missed: timeOrZero(in.time()), Evicted: timeOrZero(in.time())}
	}
}

// restoreLedger fills the empty ledger from a file. It also uses the runs in the file's history,
// because the file may have no ledger, or one that grouped the runs by other expected prefixes.
func (m *Memory) restoreLedger(saved savedLedger, loaded *Memory) {
	loaded.EachHold(anyKey, func(h *holdfast.PastHold) {
		if jobs.Concerns(&holdfast.Hold{Key: h.Key, UID: h.UID, Note: h.Note}) {
			saved.holds = append(saved.holds, *h)
		}
	})
	if saved.gaps == nil {
		saved.gaps = &jobs.Gaps{Missed: timeOf(loaded.completeSinceForPrefix(""))}
	}
	m.ledger.UpdateGaps(func(gaps *jobs.Gaps) { *gaps = *saved.gaps })
	m.ledger.AddAll(saved.holds)
}

func anyKey(string) bool { return true }

func timeOrZero(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return timeOf(ms)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
