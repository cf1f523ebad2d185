// Package logtest captures log output for tests.
package logtest

import (
	"bytes"
	"sync"
)

// Log is an io.Writer that keeps what is written to it. It is safe for concurrent use, and must not
// be copied.
type Log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write appends p to the log.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns everything written since the last call of Take.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Take returns the contents of the log, and clears it.
func (l *Log) Take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}
