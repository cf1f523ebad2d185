package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/platform/durable"
	"holdfast/internal/platform/timing"
)

// markIfStale returns the result of summarize, marked as stale unless this node is ready.
func (s *Store) markIfStale(ctx context.Context, summarize func(context.Context) (holdfast.Jobs, error)) (holdfast.Jobs, error) {
	stale := s.Ready(ctx) != nil
	summary, err := summarize(ctx)
	if stale {
		jobs.MarkStale(&summary)
	}
	return summary, err
}

// datedExpectations returns Options.ExpectedJobs with the time at which this node began to expect
// each job. It keeps these times in a JSON file, so that a restart does not reset them.
func (s *Store) datedExpectations() jobs.Expected {
	expected := slices.Clone(s.options.ExpectedJobs)
	path := filepath.Join(s.options.Dir, "expected-jobs")
	var saved map[string]time.Time // by prefix
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.options.Logger.Warn("the list of expected jobs cannot be read; a job that has never succeeded is expected from now on", "file", path, "error", err)
	}

	since := make(map[string]time.Time)
	for i := range expected {
		e := &expected[i]
		e.Since = time.Now().UTC()
		if first, ok := saved[e.Prefix]; ok && first.Before(e.Since) {
			e.Since = first
		}
		since[e.Prefix] = e.Since
	}
	if maps.EqualFunc(saved, since, time.Time.Equal) {
		return expected
	}
	if err := durable.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(since) }); err != nil {
		s.options.Logger.Warn("the list of expected jobs cannot be written; a restart will delay the report of a job that has never succeeded", "file", path, "error", err)
	}
	return expected
}

const (
	jobsGapInterval  = time.Second      // between checks for a gap, and before the first retry
	jobsFetchTimeout = 30 * time.Second // also the longest pause between retries
)

// fillJobGaps copies the outcomes of jobs from the other nodes whenever this node has missed some.
// A node that catches up from a snapshot never sees the runs that the snapshot replaces. Under
// heavy load, a rolling restart does that to every node in turn.
func (s *Store) fillJobGaps() {
	if s.options.HistoryBytes < 0 {
		return
	}
	var settled time.Time // the end of a gap that no other node can fill
	for pause := jobsGapInterval; timing.Sleep(s.ctx, pause); {
		gapEnd, applied := s.engine.JobsGap()
		if gapEnd.IsZero() || gapEnd.Equal(settled) {
			pause = jobsGapInterval
		} else if s.fetchJobs(gapEnd, applied) {
			settled, pause = gapEnd, jobsGapInterval
		} else {
			pause = min(2*pause, jobsFetchTimeout)
		}
	}
}

// fetchJobs merges the outcomes that the other nodes know. It reports whether each node has either
// sent them or has none to send, because it keeps no history.
func (s *Store) fetchJobs(gapEnd time.Time, applied uint64) bool {
	complete := true
	for _, node := range s.otherNodes() {
		ctx, cancel := context.WithTimeout(s.ctx, jobsFetchTimeout)
		data, status, err := node.post(ctx, jobsPath, applied)
		cancel()
		switch {
		case err == nil && status == http.StatusNotFound:
		case err != nil || status != http.StatusOK:
			complete = false
		default:
			if err := s.engine.MergeJobs(data, gapEnd); err != nil {
				complete = false
			}
		}
		if remaining, _ := s.engine.JobsGap(); remaining.IsZero() {
			return true
		}
	}
	return complete
}

// serveJobs serves jobsPath. The request is the number of commands that the caller has applied, and
// the response waits briefly until this node has applied as many.
func (l LocalLeader) serveJobs(w http.ResponseWriter, r *http.Request) {
	var wanted uint64
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxInternalBody)).Decode(&wanted); err != nil {
		writeError(w, holdfast.Invalid("jobs: %v", err))
		return
	}
	if l.s.options.HistoryBytes < 0 {
		http.NotFound(w, r)
		return
	}
	for range jobsGapInterval / catchUpInterval {
		if _, applied := l.s.engine.JobsGap(); applied >= wanted {
			w.Write(l.s.engine.ExportJobs())
			return
		}
		timing.Sleep(r.Context(), catchUpInterval)
	}
	writeError(w, holdfast.Unavailable(nil, "this node is behind the caller"))
}
