package holdfast

import (
	"slices"
	"strings"
	"testing"
)

func TestBadWeightsAreInvalid(t *testing.T) {
	permits := func(weight int32, limit int) Ask { return Ask{Key: "k", Mode: Shared, Weight: weight, Limit: limit} }
	for _, c := range []struct {
		keys []Ask
		want string
	}{
		{[]Ask{permits(-1, 4)}, `weight: key "k": must be from 1 to the limit, 4`},
		{[]Ask{permits(5, 4)}, `weight: key "k": must be from 1 to the limit, 4`},
		{[]Ask{permits(2, 0)}, `weight: key "k": requires mode "shared" and a limit`},
		{[]Ask{{Key: "k", Weight: 2}}, `weight: key "k": requires mode "shared" and a limit`},
		{[]Ask{permits(2, 4), permits(3, 4)}, "requested twice with different modes, limits or weights"},
	} {
		_, err := LockRequest{UID: "u", Keys: c.keys}.Normal()
		if ErrorCode(err) != CodeInvalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want an invalid request with %q", c.keys, err, c.want)
		}
	}
}

// A weight of 1 is the default, so it must neither be stored nor raise the feature level.
func TestWeightOfOneIsRemoved(t *testing.T) {
	one, none := Ask{Key: "k", Mode: Shared, Weight: 1, Limit: 4}, Ask{Key: "k", Mode: Shared, Limit: 4}
	all := Ask{Key: "l", Mode: Shared, Weight: 4, Limit: 4}
	keys := []Ask{one, none, all}
	normal, err := LockRequest{UID: "u", Keys: keys}.Normal()
	if want := []Ask{none, all}; err != nil || !slices.Equal(normal.Keys, want) {
		t.Errorf("got %+v, %v, want %+v", normal.Keys, err, want)
	}
	if keys[0] != one {
		t.Errorf("the caller's key was changed to %+v", keys[0])
	}
}
