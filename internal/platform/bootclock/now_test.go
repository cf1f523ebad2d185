//go:build linux || darwin

package bootclock

import "testing"

func TestBootClockCanBeRead(t *testing.T) {
	if got := Now(); got <= 0 {
		t.Errorf("got %v, want a positive time", got)
	}
}
