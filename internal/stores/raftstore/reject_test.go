package raftstore

import (
	"testing"
	"time"

	"holdfast"
)

func TestRefusalsAreNotWritten(t *testing.T) {
	s := open(t, t.TempDir())
	ask := func(uid string) error {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour})
		return err
	}
	if err := ask("a"); err != nil {
		t.Fatal(err)
	}
	before := s.RaftStats().Entries
	for range 100 {
		if err := ask("b"); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Fatal(err)
		}
	}
	if written := s.RaftStats().Entries - before; written > 10 { // some, if the table was busy
		t.Errorf("%d entries for 100 refusals", written)
	}
}
