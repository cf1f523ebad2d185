package raftstore

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/internal/platform/timing"
)

// A follower whose disk fails or hangs still responds to heartbeats and forwards requests, but it
// cannot help to commit an entry. It must report the failure, or the operator would stop another
// node and lose the quorum.

// diskProbeInterval is how often a cluster node tests its disk while it writes no log entries.
const diskProbeInterval = 5 * time.Second

// diskHealth is what probeIdleDisk and watchWrites have found out about the disk.
type diskHealth struct {
	probeBegan atomic.Int64          // start of the running probe in Unix nanoseconds, or zero
	probeError atomic.Pointer[error] // nil unless the last probe failed
	stalled    atomic.Bool           // a log write or a probe has been running for too long
}

// probeIdleDisk tests the disk after each interval without a successful log write, until the store
// is closed. A cluster that serves only nightly jobs would otherwise not notice a failure for hours.
func (s *Store) probeIdleDisk() {
	for {
		written := s.disk.Log.Entries.Load()
		if !timing.Sleep(s.ctx, diskProbeInterval) {
			return
		}
		var failure *error
		if s.disk.Log.Entries.Load() == written {
			s.diskHealth.probeBegan.Store(time.Now().UnixNano())
			if err := s.disk.Probe(); err != nil {
				failure = &err
			}
			s.diskHealth.probeBegan.Store(0)
		}
		s.diskHealth.probeError.Store(failure)
	}
}

// diskProblem returns the reason why this node cannot write to its disk, or "" if the disk works.
func (s *Store) diskProblem() string {
	if s.diskHealth.stalled.Load() {
		return fmt.Sprintf("the disk has not finished a write for over %s", 2*s.options.Timeout)
	}
	err := s.disk.Log.WriteError(s.raft.AppliedIndex())
	if failure := s.diskHealth.probeError.Load(); failure != nil {
		err = *failure
	}
	if err == nil {
		return ""
	}
	// The text is sent as JSON, and may contain a path that is not valid UTF-8.
	return "cannot write to the disk: " + strings.ToValidUTF8(err.Error(), "?")
}
