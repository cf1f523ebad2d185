package commands

import (
	"testing"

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
