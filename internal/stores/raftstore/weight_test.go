package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// permits returns a request for some of the 64 permits of the key ram.
func permits(uid string, weight int32) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{{Key: "ram", Mode: holdfast.Shared, Weight: weight, Limit: 64}}, Exp: time.Minute}
}

// wantWeightsUnavailable checks that err gives the reason why a weight cannot be accepted.
func wantWeightsUnavailable(t *testing.T, err error, reason string) {
	t.Helper()
	e, ok := errors.AsType[*holdfast.Error](err)
	if !ok || e.Code != holdfast.CodeUnavailable || e.OutcomeUnknown || !strings.HasPrefix(e.Message, "weight: ") || !strings.HasSuffix(e.Message, reason) {
		t.Errorf("got %v, want unavailable with a known outcome because %s", err, reason)
	}
}

func TestOnlyAWeightRaisesLevel5(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	lock(t, s, permits("a", 1))
	if _, err := s.Lock(t.Context(), permits("b", 65)); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Errorf("a weight above the limit: got %v, want invalid", err)
	}
	if level := s.engine.Level(); level >= table.Level5 {
		t.Errorf("without a valid weight: got level %d, want less than 5", level)
	}
	lock(t, s, permits("b", 2))
	if level := s.engine.Level(); level != table.Level5 {
		t.Errorf("after a weight: got level %d, want 5", level)
	}
}

func TestFirstWeightNamesEarlierNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false, func(w *world) { w.nodes[2].isOfLevel0 = true })
		_, err := w.leader().running().Lock(t.Context(), permits("a", 40))
		wantWeightsUnavailable(t, err, "node "+w.nodes[2].id+" runs an earlier version")
		w.end()
	})
}

// Each check of the members takes a second while one of them is cut off. Concurrent requests must
// neither take turns with that check nor be retried.
func TestFirstWeightsFailPromptlyWhileANodeIsUnreachable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		away := w.nodes[(leader.index+1)%3]
		heal := w.cut(func(from, to int) bool { return from == away.index || to == away.index })
		began := time.Now()
		var requests sync.WaitGroup
		for i := range 20 {
			requests.Go(func() {
				req := permits(fmt.Sprint("u", i), 2)
				req.Wait = time.Minute
				_, err := leader.running().Lock(t.Context(), req)
				wantWeightsUnavailable(t, err, "node "+away.id+" is unreachable")
			})
		}
		requests.Wait()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the requests took %v, want at most 2s", took)
		}
		heal()
		w.eventually("a weight is granted", func() bool {
			_, err := w.leader().running().Lock(t.Context(), permits("a", 40))
			return err == nil
		})
		w.end()
	})
}

func TestWeightSurvivesRestartAndRestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir)
	lock(t, first, permits("a", 40))
	var backup bytes.Buffer
	if err := errors.Join(first.Backup(t.Context(), &backup), first.Close()); err != nil {
		t.Fatal(err)
	}
	restored := filepath.Join(t.TempDir(), "new")
	if err := Restore(t.Context(), &backup, Options{Dir: restored, Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*Store{"restarted": open(t, dir), "restored": open(t, restored)} {
		if _, err := s.Lock(t.Context(), permits("b", 25)); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("%s: 25 more permits: got %v, want locked", name, err)
		}
		lock(t, s, permits("b", 24))
	}
}
