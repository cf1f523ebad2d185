// Package rejectiontest checks what a front end reports to package rejections.
package rejectiontest

import (
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/locks/rejections"
	"holdfast/internal/test/logtest"
)

// Recorder is a [rejections.Recorder] that keeps its log.
type Recorder struct {
	*rejections.Recorder
	Log *logtest.Log
}

// New returns an empty Recorder.
func New() Recorder {
	log := new(logtest.Log)
	return Recorder{rejections.NewRecorder(slog.New(slog.NewTextHandler(log, nil))), log}
}

// Want waits until a rejection has been recorded for the given reason, and for no other. A server
// may record a rejection after it has responded.
func (r Recorder) Want(t testing.TB, reason rejections.Reason) {
	t.Helper()
	var got []rejections.Reason
	for end := time.Now().Add(time.Minute); len(got) == 0 && time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, stats := range r.Stats() {
			if stats.Count > 0 {
				got = append(got, stats.Reason)
			}
		}
	}
	if !slices.Equal(got, []rejections.Reason{reason}) {
		t.Errorf("got rejections for the reasons %v, want %s", got, reason)
	}
}

// OutOfFiles returns a listener whose first Accept fails as if the process had no file descriptor left.
func OutOfFiles(l net.Listener) net.Listener { return &outOfFiles{Listener: l} }

type outOfFiles struct {
	net.Listener
	first sync.Once
}

func (l *outOfFiles) Accept() (net.Conn, error) {
	var err error
	l.first.Do(func() { err = &net.OpError{Op: "accept", Net: "tcp", Err: syscall.EMFILE} })
	if err != nil {
		return nil, err
	}
	return l.Listener.Accept()
}
