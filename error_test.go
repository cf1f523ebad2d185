package holdfast_test

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"holdfast"
)

func TestRefusalsSayWhy(t *testing.T) {
	for _, test := range []struct {
		err  *holdfast.Error
		want string
	}{
		{holdfast.Invalid("uid: %d bytes", 300), "invalid: uid: 300 bytes"},
		{holdfast.Locked(nil), "locked: locked"},
		{holdfast.Locked([]holdfast.Blocker{{Key: "x", UID: "a"}, {Key: "y", UID: "b"}}), `locked: key "x" is held by "a"`},
		{holdfast.Locked([]holdfast.Blocker{{Key: "x", UID: "a", Waiting: true}}), `locked: "a" waits for key "x" ahead of you`},
		{holdfast.Deadlock(nil), "deadlock: waiting would never end"},
		{holdfast.Deadlock([]holdfast.Link{{UID: "a", Key: "x"}, {UID: "b", Key: "y"}}),
			`deadlock: waiting would never end: "a" waits for "x", held by "b", who waits for "y", held by "a"`},
		{holdfast.Unavailable(io.EOF, "no %s", "leader"), "unavailable: no leader"},
	} {
		if got := test.err.Error(); got != test.want {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
	if e := holdfast.Unavailable(io.EOF, "gone"); e.RetryAfter != time.Second || !errors.Is(e, io.EOF) || e.OutcomeUnknown {
		t.Errorf("%+v", e)
	}
	blockers := []holdfast.Blocker{{Key: "x", UID: "a"}}
	cycle := []holdfast.Link{{UID: "a", Key: "x"}}
	if len(holdfast.Locked(blockers).Blockers) != 1 || len(holdfast.Deadlock(cycle).Cycle) != 1 {
		t.Error("the refusal has no blockers or no cycle")
	}
}

// Unknown modifies a copy of the *Error, not the original. It returns all other errors unchanged.
func TestUnknownMarksACopy(t *testing.T) {
	rejection := holdfast.Unavailable(io.EOF, "gone")
	unknown := holdfast.Unknown(fmt.Errorf("wrapped: %w", rejection))
	if e, ok := unknown.(*holdfast.Error); !ok || !e.OutcomeUnknown || e.Code != holdfast.CodeUnavailable || e.Message != "gone" {
		t.Errorf("%+v", unknown)
	}
	if rejection.OutcomeUnknown {
		t.Error("the refusal has changed")
	}
	if holdfast.Unknown(io.EOF) != io.EOF || holdfast.Unknown(nil) != nil {
		t.Error("another error has changed")
	}
	for want, err := range map[holdfast.Code]error{
		holdfast.CodeUnavailable: fmt.Errorf("wrapped: %w", rejection), "": io.EOF,
	} {
		if got := holdfast.ErrorCode(err); got != want {
			t.Errorf("the code of %v is %q", err, got)
		}
	}
}
