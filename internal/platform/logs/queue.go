package logs

import (
	"bytes"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueued limits the size of the queue, in bytes.
	maxQueued = 1 << 20

	// reserve is additional space for lines that must be dropped last.
	reserve = 1 << 18

	// maxWrite limits the size of a write, unless a line is longer. Writes of this size to a pipe are atomic, so lines of other
	// processes do not end up in the middle of a line.
	maxWrite = 4096
)

// Queue writes log lines in the background, so that the reader of the log cannot hold up the program: a write to stderr blocks
// while the terminal is stopped with Ctrl-S, or while a log driver hangs. If the queue is full, it drops lines, and counts them. It
// is safe for concurrent use.
type Queue struct {
	out io.Writer

	mu           sync.Mutex
	queued       []byte // whole lines
	writing      bool
	shuttingDown bool
	wake         chan struct{} // has a buffer of one

	dropped atomic.Uint64
	report  func(out io.Writer, lines uint64)
}

// NewQueue returns a queue that writes to out. After it has dropped lines, and can write again, it calls report with their number.
// report should write one short line to its writer, which adds the line even to a full queue.
func NewQueue(out io.Writer, report func(out io.Writer, lines uint64)) *Queue {
	q := &Queue{out: out, wake: make(chan struct{}, 1), report: report}
	go q.write()
	return q
}

func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

// Write adds a whole line, and never blocks.
func (q *Queue) Write(line []byte) (int, error) { return q.add(line, maxQueued) }

// Last returns a writer for whole lines that are dropped last.
func (q *Queue) Important() io.Writer { return importantWriter{q} }

type importantWriter struct{ q *Queue }

func (l importantWriter) Write(line []byte) (int, error) { return l.q.add(line, maxQueued+reserve) }

// unlimited is the writer for reports of dropped lines. If a report were dropped, its count would be
// lost. Each report follows a write that has made room, so reports cannot pile up.
type unlimited struct{ q *Queue }

func (u unlimited) Write(line []byte) (int, error) { return u.q.add(line, math.MaxInt) }

// End must be called when the program ends. All later lines say why it ends, and are dropped last.
func (q *Queue) BeginShutdown() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shuttingDown = true
}

func (q *Queue) add(line []byte, limit int) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.shuttingDown {
		limit = max(limit, maxQueued+reserve)
	}
	if len(q.queued)+len(line) > limit {
		q.dropped.Add(1)
		return len(line), nil
	}
	q.queued = append(q.queued, line...)
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return len(line), nil
}

// Flush returns when all lines are written, or after the timeout.
func (q *Queue) Flush(timeout time.Duration) {
	for began := time.Now(); q.busy() && time.Since(began) < timeout; {
		time.Sleep(time.Millisecond)
	}
}

func (q *Queue) busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) > 0 || q.writing
}

// write writes the lines, for as long as the process runs.
func (q *Queue) write() {
	var lines []byte
	var reported uint64 // dropped lines
	for range q.wake {
		for lines = q.take(lines[:0]); len(lines) > 0; lines = q.take(lines[:0]) {
			q.out.Write(lines) // an error could only be reported here
			if dropped := q.Dropped(); dropped > reported {
				q.report(unlimited{q}, dropped-reported)
				reported = dropped
			}
		}
	}
}

// take removes the next lines from the queue and appends them to lines.
func (q *Queue) take(lines []byte) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.queued)
	q.writing = n > 0
	if n > maxWrite {
		if n = bytes.LastIndexByte(q.queued[:maxWrite], '\n') + 1; n == 0 {
			n = maxWrite + bytes.IndexByte(q.queued[maxWrite:], '\n') + 1
		}
	}
	lines = append(lines, q.queued[:n]...)
	if q.queued = q.queued[n:]; len(q.queued) == 0 {
		q.queued = nil
	}
	return lines
}
