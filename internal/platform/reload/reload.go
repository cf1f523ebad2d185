// Package reload polls configuration files, such as certificates and the auth file, so that a
// server can reload them when they change.
package reload

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"
)

const pollInterval = time.Second

// Files is a set of watched files and their last known state.
type Files struct {
	// Replaced, if not nil, is called when a bind-mounted file has been replaced on the host. Such
	// a change cannot be reloaded, because the container keeps seeing the old content.
	Replaced func(name string)

	// The Again channel forces a reload. Each signal on it makes [Files.Watch] act as if a file had
	// changed. The channel has a buffer of one, for use with signal.Notify.
	Again chan os.Signal

	names []string
	infos []os.FileInfo // parallel to names; nil for a missing file

	mu           sync.Mutex // guards changes to the following fields, and reads from outside Watch
	failingSince time.Time  // zero unless the last reload has failed
	reported     []bool     // parallel to names; true once Replaced has been called for the file
}

// Stat records the current state of the named files. [Files.Watch] later compares the files with
// this state.
//
// Call Stat before reading the files for the first time. In the opposite order, a change between
// the read and Stat would go unnoticed. An access token that is revoked during startup would then
// stay valid.
func Stat(names ...string) *Files {
	f := &Files{names: names, Again: make(chan os.Signal, 1), reported: make([]bool, len(names))}
	f.stat()
	return f
}

// Watch polls the files until ctx is done. It calls changed() whenever a file has been modified or
// replaced.
//
// If changed() returns an error, Watch calls it again at every poll. The retries are needed because
// related files may be updated one after the other, and because an unreadable file may become
// readable without appearing to change. Watch also calls failed(err) for each error that differs
// from the previous one. Both callbacks run on the calling goroutine.
func (f *Files) Watch(ctx context.Context, changed func() error, failed func(error)) {
	lastError := ""
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		asked := false
		select {
		case <-ticker.C:
		case <-f.Again:
			asked = true
		case <-ctx.Done():
			return
		}
		before := f.infos
		f.stat()
		f.reportReplaced(before)
		if !asked && lastError == "" && unchanged(before, f.infos) {
			continue
		}
		err := changed()
		f.setFailing(err != nil)
		switch {
		case err == nil:
			lastError = ""
		case err.Error() != lastError:
			lastError = err.Error()
			failed(err)
		}
	}
}

// Names returns the names of the watched files. The caller must not modify the result.
func (f *Files) Names() []string { return f.names }

// FailingFor returns how long every reload has been failing, or 0 if the last one succeeded. It may
// be called while [Files.Watch] runs.
func (f *Files) FailingFor() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failingSince.IsZero() {
		return 0
	}
	return time.Since(f.failingSince)
}

func (f *Files) setFailing(failing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !failing:
		f.failingSince = time.Time{}
	case f.failingSince.IsZero():
		f.failingSince = time.Now()
	}
}

func (f *Files) stat() {
	f.infos = make([]os.FileInfo, len(f.names))
	for i, name := range f.names {
		f.infos[i], _ = os.Stat(name)
	}
}

func unchanged(a, b []os.FileInfo) bool {
	return slices.EqualFunc(a, b, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	})
}
