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

	// reserve is the space in bytes beyond maxQueued that important lines may use; see
	// [Queue.Important].
	reserve = 1 << 18

	// maxWrite limits the size of one write, unless a single line is longer. Pipe writes up to this
	// size are atomic, so output from other processes cannot split a line.
	maxWrite = 4096
)

// Queue writes log lines in the background, so that a stalled reader cannot block the program.
// Writes to stderr block, for example, when the terminal is paused with Ctrl-S or a log driver
// hangs. When the queue is full, new lines are dropped and counted. A Queue is safe for concurrent
// use.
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

// NewQueue returns a queue that writes to out.
//
// When writing resumes after lines were dropped, the queue calls the report function with a writer
// and the number of dropped lines. The function should write one short line to that writer. The
// line is accepted even if the queue is full.
func NewQueue(out io.Writer, report func(out io.Writer, lines uint64)) *Queue {
	q := &Queue{out: out, wake: make(chan struct{}, 1), report: report}
	go q.write()
	return q
}

// Dropped returns the total number of lines dropped so far.
func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

// Write queues one complete line, or drops it if the queue is full. It never blocks or fails.
func (q *Queue) Write(line []byte) (int, error) { return q.add(line, maxQueued) }

// Important returns a writer for lines that should be dropped last. They may use extra space when
// the queue is otherwise full. Each Write must be a complete line.
func (q *Queue) Important() io.Writer { return importantWriter{q} }

type importantWriter struct{ q *Queue }

func (l importantWriter) Write(line []byte) (int, error) { return l.q.add(line, maxQueued+reserve) }

// unlimited is a writer that queues a line even if the queue is full. It is used only for the
// message that says how many lines were dropped. If that message were dropped too, the number would
// be lost. These messages cannot pile up, because each is queued only after other lines have been
// written out.
type unlimited struct{ q *Queue }

func (u unlimited) Write(line []byte) (int, error) { return u.q.add(line, math.MaxInt) }

// BeginShutdown treats all further lines as important, because they explain why the program exits.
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

// Flush waits until all queued lines have been written, for at most timeout.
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

// write drains the queue to q.out. It runs for the lifetime of the process.
func (q *Queue) write() {
	var lines []byte
	var reported uint64 // number of dropped lines already reported
	for range q.wake {
		for lines = q.take(lines[:0]); len(lines) > 0; lines = q.take(lines[:0]) {
			q.out.Write(lines) // there is nowhere else to report an error
			if dropped := q.Dropped(); dropped > reported {
				q.report(unlimited{q}, dropped-reported)
				reported = dropped
			}
		}
	}
}

// take removes the next batch of complete lines from the queue, and appends it to the given buffer.
func (q *Queue) take(lines []byte) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.queued)
	q.writing = n > 0
	if n > maxWrite {
		n = bytes.LastIndexByte(q.queued[:maxWrite], '\n') + 1
		if n == 0 {
			n = maxWrite + bytes.IndexByte(q.queued[maxWrite:], '\n') + 1
		}
	}
	lines = append(lines, q.queued[:n]...)
	q.queued = q.queued[n:]
	if len(q.queued) == 0 {
		q.queued = nil
	}
	return lines
}
