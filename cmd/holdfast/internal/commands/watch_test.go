package commands

import (
	"testing"
	"time"

	"holdfast"
)

func TestEventLineShowsAWeightAboveOne(t *testing.T) {
	for weight, want := range map[int32]string{
		0:  "waiting     ram  big  shared  limit 64",
		40: "waiting     ram  big  shared  limit 64  weight 40",
	} {
		e := holdfast.Event{Type: holdfast.EventWaiting, Key: "ram", UID: "big", Mode: holdfast.Shared, Limit: 64, Weight: weight}
		if got := eventLine(e); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEventOfALockWithoutATTLHasNoDuration(t *testing.T) {
	e := holdfast.Event{Type: holdfast.EventGranted, Key: "k", UID: "u", Version: 7, Exp: 24 * time.Hour, NoTTL: true}
	if got, want := eventLine(e), "granted     k@7  u  no TTL"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
