package connect

import (
	"slices"
	"strings"
	"testing"

	"holdfast"
)

func TestLongNoteIsShortened(t *testing.T) {
	for note, want := range map[string]string{
		"nightly":                 "nightly",
		strings.Repeat("a", 1024): strings.Repeat("a", 1024),
		strings.Repeat("a", 1025): strings.Repeat("a", 1021) + "…",
		strings.Repeat("日", 1000): strings.Repeat("日", 340) + "…",
		"caf\xe9":                 "caf\uFFFD",
	} {
		got := ShortNote(note)
		if got != want || holdfast.ValidReason(got) != nil {
			t.Errorf("%.10q… of %d bytes: got %.10q… of %d bytes, want %d", note, len(note), got, len(got), len(want))
		}
	}
}

func TestWeightAppliesToEveryKey(t *testing.T) {
	got, err := (&LockFlags{Shared: true, Limit: 64, Weight: 40}).Asks([]string{"a", "b"})
	want := []holdfast.Ask{
		{Key: "a", Mode: holdfast.Shared, Limit: 64, Weight: 40},
		{Key: "b", Mode: holdfast.Shared, Limit: 64, Weight: 40},
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestWeightMustFitIntoALimit(t *testing.T) {
	for _, test := range []struct {
		flags LockFlags
		want  string
	}{
		{LockFlags{Weight: 1}, "--weight: requires --shared and --limit"},
		{LockFlags{Shared: true, Weight: 2}, "--weight: requires --shared and --limit"},
		{LockFlags{Shared: true, Limit: 4, Weight: 5}, "--weight: must be from 1 to the limit, 4, not 5"},
	} {
		if _, err := test.flags.Asks([]string{"a"}); err == nil || err.Error() != test.want {
			t.Errorf("%+v: got %v, want %q", test.flags, err, test.want)
		}
	}
}
