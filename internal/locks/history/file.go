package history

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"slices"

	"holdfast"
	"holdfast/internal/locks/jobs"
)

// A history file has this layout:
//
//	magic      8 bytes
//	parts      each a varint size, a kind byte, and fields: varints, and strings as in a record
//	checksum   4 bytes: little-endian CRC-32C of everything before it
//
// The kinds of parts have these fields:
//
//	deadlocks  records
//	hour       number, then prefix, n, waited and longest for each total
//	key        key, dropped, records
//	group      prefix, dropped
//	details    key, and the details of its records. It precedes that key's part, and occurs
//	           only in the files of some builds before 1.0.
//	run        key, and the record of one hold in the ledger of jobs
//	gaps       the ledger's Gaps.Missed and Gaps.Evicted. Files of releases up to 1.0
//	           have no ledger.
//	head       applied, fileCoverage.partialUpTo, fileCoverage.time, since, waits.since, and
//	           deadlocks.dropped, which the files of some builds before 1.0 lack
//
// A reader skips unknown kinds and unknown trailing fields.
const magic = "HFHIST\x00\x01"

const (
	partHead = iota + 1
	partDeadlocks
	partHour
	partGroup
	partKey
	partDetails
	partRun
	partGaps
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged means that a history file is truncated, corrupted, or not a history file at all.
var ErrDamaged = errors.New("the history is damaged")

// flushSize is the number of buffered bytes at which Save writes to its output.
const flushSize = 64 << 10

// Save starts saving the history. Its argument is the time of the last command. It returns a
// function that completes the work by writing the file to w.
//
// The returned function may run while records are being added, so it needs to know which commands
// ran in the meantime. After writing all keys, it calls its second argument, which must return the
// index of the latest applied command.
func (m *Memory) Save(now int64) (finish func(w io.Writer, applied func() uint64) error) {
	m.lock()
	defer m.mu.Unlock()
	first := m.applied
	waitsSince, deadlocksDropped := m.waits.since, m.deadlocks.dropped
	b := appendPart([]byte(magic), partDeadlocks, func(b []byte) []byte { return append(b, m.deadlocks.records...) })
	for i := range m.waits.hours {
		if h := &m.waits.hours[i]; h.prefixes != nil {
			b = appendPart(b, partHour, h.append)
		}
	}
	return func(w io.Writer, applied func() uint64) error {
		checksum := crc32.New(castagnoli)
		var err error
		write := func() {
			if err == nil {
				checksum.Write(b)
				_, err = w.Write(b)
			}
			b = b[:0]
		}
		m.eachPart(func(string) bool { return true }, func(part []logCopy) {
			for _, l := range part {
				b = appendPart(b, partKey, func(b []byte) []byte {
					return append(binary.AppendUvarint(appendText(b, l.key), uint64(l.dropped)), l.records...)
				})
				if len(b) >= flushSize {
					write()
				}
			}
		})
		b = m.AppendLedger(b)
		m.lock()
		// A key may have been evicted while the keys were being written, and may be missing from
		// the file. The file must then show that records were lost. An eviction records the loss in
		// m.since or in the dropped field of the key's group, so read those values only now.
		since := m.since
		for g := range m.eachGroup {
			b = appendPart(b, partGroup, func(b []byte) []byte { return binary.AppendUvarint(appendText(b, g.prefix), uint64(g.dropped)) })
		}
		m.mu.Unlock()
		b = appendPart(b, partHead, func(b []byte) []byte {
			return appendNumbers(b, first, applied(), uint64(now), uint64(since), uint64(waitsSince), uint64(deadlocksDropped))
		})
		write()
		if err == nil {
			_, err = w.Write(binary.LittleEndian.AppendUint32(nil, checksum.Sum32()))
		}
		return err
	}
}

func (h *hour) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(h.number))
	for prefix, t := range h.prefixes {
		b = appendNumbers(appendText(b, prefix), uint64(t.n), uint64(t.waited), uint64(t.longest))
	}
	return b
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// appendPart appends a part. It inserts the size prefix last, once the length of the fields is
// known.
func appendPart(b []byte, kind byte, fields func([]byte) []byte) []byte {
	start := len(b)
	b = fields(append(b, kind))
	size := binary.AppendUvarint(nil, uint64(len(b)-start))
	return slices.Insert(b, start, size...)
}

// Load restores the history from a file written by Save. m must be empty. If the file is damaged,
// Load returns [ErrDamaged] and m stays empty.
func (m *Memory) Load(file []byte) error {
	loaded := New(m.limit)
	var saved savedLedger
	if err := loaded.read(file, &saved); err != nil {
		return err
	}
	m.restoreLedger(saved, loaded)
	m.lock()
	defer m.mu.Unlock()
	m.size, m.keys, m.all, m.free, m.locks, m.runs = loaded.size, loaded.keys, loaded.all, loaded.free, loaded.locks, loaded.runs
	m.since, m.applied, m.file = loaded.since, loaded.applied, loaded.file
	m.deadlocks, m.waits = loaded.deadlocks, loaded.waits
	return nil
}

func (m *Memory) read(file []byte, saved *savedLedger) error {
	end := len(file) - crc32.Size
	if end < len(magic) || string(file[:len(magic)]) != magic || crc32.Checksum(file[:end], castagnoli) != binary.LittleEndian.Uint32(file[end:]) {
		return ErrDamaged
	}
	parts := reader{rest: file[len(magic):end]}
	var details keyDetails
	hasHead := false
	for len(parts.rest) > 0 {
		part := parts.bytes()
		if parts.failed || len(part) == 0 {
			return ErrDamaged
		}
		in := reader{rest: part[1:]}
		switch part[0] {
		case partHead:
			m.readHead(&in)
			hasHead = true
		case partDeadlocks:
			m.deadlocks.records, m.deadlocks.n = in.records(true)
		case partHour:
			m.waits.read(&in)
			// Skip an invalid hour: some builds before 1.0 could write negative sums.
			continue
		case partGroup:
			prefix := in.text()
			g := cmp.Or(m.locks.groups[prefix], m.runs.groups[prefix])
			if dropped := in.time(); g != nil {
				g.dropped = max(g.dropped, dropped)
			} else {
				m.since = max(m.since, dropped)
			}
		case partDetails:
			details = keyDetails{in.text(), in.rest}
		case partKey:
			m.readKey(&in, details)
		case partRun, partGaps:
			saved.readPart(part[0], &in)
		}
		if in.failed {
			return ErrDamaged
		}
	}
	if !hasHead {
		return ErrDamaged
	}
	return nil
}

func (m *Memory) readHead(in *reader) {
	m.applied, m.file.partialUpTo, m.file.time = in.number(math.MaxUint64), in.number(math.MaxUint64), in.time()
	m.since, m.waits.since = max(m.since, in.time()), in.time()
	if len(in.rest) > 0 {
		m.deadlocks.dropped = in.time()
	} else if len(m.deadlocks.records) > 0 {
		// This older file format does not say whether any deadlock records were dropped. Assume
		// that the list is complete only from its oldest record on.
		m.deadlocks.dropped = endOf(m.deadlocks.records)
	}
}

type keyDetails struct {
	key     string
	details []byte
}

// readKey reads the log of one key. If a key occurs twice in the file, the second log is newer and
// replaces the first.
func (m *Memory) readKey(in *reader, more keyDetails) {
	key, dropped := in.text(), in.time()
	records, n := in.records(false)
	if in.failed || n == 0 || holdfast.ValidKey(key) != nil {
		in.failed = true
		return
	}
	if more.key == key {
		if detailed, ok := mergeDetails(records, more.details); ok {
			records = detailed
		}
	}
	first, _, err := readRecord(records)
	first.past.Key = key
	l := m.log(key, err == nil && jobs.Concerns(&first.past.Hold))
	before := len(l.records)
	l.records, l.n, l.last, l.dropped = records, n, in.last, dropped
	l.group.byRecords.move(l, &l.rank, bits.Len(uint(n)))
	m.resize(l.group, len(l.records)-before)
	m.evict()
}

// records validates the rest of the input as a list of records. It returns a copy of the list and
// the number of records. If the argument is true, all records must be deadlock records. If it is
// false, deadlock records are not allowed.
func (in *reader) records(deadlocks bool) (records []byte, n int) {
	for rest := in.rest; len(rest) > 0; n++ {
		r, others, err := readRecord(rest)
		if err != nil || deadlocks != (r.cycle != nil) {
			in.failed = true
			return nil, 0
		}
		rest, in.last = others, r.end
	}
	return append([]byte(nil), in.rest...), n
}

func (w *waits) read(in *reader) {
	number := in.time()
	h := hour{number: number, prefixes: make(map[string]*total)}
	for len(in.rest) > 0 && !in.failed {
		prefix := in.text()
		h.prefixes[prefix] = &total{int(in.number(math.MaxInt32)), in.time(), in.time()}
	}
	if !in.failed {
		w.hours[number%hours] = h
	}
}

// time reads a time or a duration in milliseconds.
func (in *reader) time() int64 { return int64(in.number(maxMillis)) }
