package raftstore

import (
	"testing"
	"time"

	"holdfast"
)

// After a restart, a hold starts a full TTL again but keeps its age.
func TestAgeOfHoldSurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	requested := time.Now()
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k"), Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	granted := time.Now()
	if lock, err := s.Get(t.Context(), "k"); err != nil || lock.Holders[0].Age != 0 {
		t.Errorf("before the restart: got %+v, %v, want no age, since held is exact", lock.Holders, err)
	}
	time.Sleep(300 * time.Millisecond)
	s.Close()
	closed := time.Now()
	s = open(t, dir)
	opened := time.Now()
	lock, err := s.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	h := lock.Holders[0] // its times are in ms
	if maxAge, minAge := time.Since(requested)+50*time.Millisecond, opened.Sub(granted)-2*time.Millisecond; h.SinceGrant() < minAge || h.SinceGrant() > maxAge || h.Held > time.Since(closed)+time.Millisecond {
		t.Errorf("got an age of %v, and held for %v, want an age from %v to %v", h.SinceGrant(), h.Held, minAge, maxAge)
	}
	if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: "k"}); err != nil {
		t.Fatal(err)
	}
	past, err := s.History(t.Context(), holdfast.HistoryRequest{Key: "k"}, nil)
	if err != nil || len(past.Holds) != 1 || !past.Holds[0].TwoClocks {
		t.Errorf("history: got %+v, %v, want a hold by two clocks", past.Holds, err)
	}
}
