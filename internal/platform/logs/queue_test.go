package logs

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
)

// stoppedReader reads nothing until resume is closed.
type stoppedReader struct {
	resume chan struct{}
	text   strings.Builder
}

func (r *stoppedReader) Write(p []byte) (int, error) {
	<-r.resume
	return r.text.Write(p)
}

// While the log is not read, the queue drops and counts lines. Later it writes the others, whole and in order.
func TestStoppedReaderDoesNotBlockWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := &stoppedReader{resume: make(chan struct{})}
		var reported []uint64
		q := NewQueue(r, func(_ io.Writer, lines uint64) { reported = append(reported, lines) })
		defer close(q.wake)
		var want strings.Builder
		want.WriteString("first\n")
		io.WriteString(q, want.String())
		synctest.Wait()
		for i := 0; q.Dropped() < 3; i++ {
			line := fmt.Sprintf("%6d %s\n", i, strings.Repeat("x", 500))
			io.WriteString(q, line)
			if q.Dropped() == 0 {
				want.WriteString(line)
			}
		}
		io.WriteString(q.Important(), "audit\n")
		q.BeginShutdown()
		io.WriteString(q, "end\n")
		q.Flush(time.Second) // in vain
		close(r.resume)
		q.Flush(time.Minute)
		synctest.Wait()
		if len(reported) != 1 || reported[0] != 3 {
			t.Errorf("the queue reported %d dropped lines, want one report of 3", reported)
		}
		want.WriteString("audit\nend\n")
		if got := r.text.String(); got != want.String() {
			t.Errorf("%d bytes were written, want %d", len(got), want.Len())
		}
	})
}

// Flush returns when the last line is written, not when it has left the queue.
func TestFlushWaitsForTheLastWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		written := false
		q := NewQueue(writerFunc(func() { time.Sleep(time.Second); written = true }), nil)
		defer close(q.wake)
		io.WriteString(q, "line\n")
		synctest.Wait()
		q.Flush(time.Minute)
		if !written {
			t.Error("Flush returned before the line was written")
		}
		q.Flush(time.Minute) // nothing is left
	})
}

type writerFunc func()

func (w writerFunc) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

// Audit lines fill the queue beyond the limit for other lines, and the report must still fit.
func TestReportOfDroppedLinesIsNeverDropped(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := &stoppedReader{resume: make(chan struct{})}
		q := NewQueue(r, func(out io.Writer, lines uint64) { fmt.Fprintf(out, "dropped %d\n", lines) })
		defer close(q.wake)
		io.WriteString(q, "first\n")
		synctest.Wait()
		for q.Dropped() < 100 {
			io.WriteString(q, "request\n")
		}
		for q.Dropped() < 200 {
			io.WriteString(q.Important(), "audit\n")
		}
		close(r.resume)
		synctest.Wait()
		text := r.text.String()
		if strings.Count(text, "dropped") != 1 || !strings.HasSuffix(text, "dropped 200\n") || q.Dropped() != 200 {
			t.Errorf("the log ends with %q and %d lines were dropped, want one report of 200", text[len(text)-30:], q.Dropped())
		}
	})
}
