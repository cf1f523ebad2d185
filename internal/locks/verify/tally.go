package verify

import "holdfast"

// tally counts holds, so that a grant can be checked without visiting each of them.
type tally struct{ all, exclusive int }

// add adjusts the count of holds in the given mode. The change argument is 1 or -1.
func (t *tally) add(mode holdfast.Mode, change int) {
	t.all += change
	if mode == holdfast.Exclusive {
		t.exclusive += change
	}
}

// excluding returns how many of the counted holds would conflict with another owner's hold in the
// given mode.
func (t tally) excluding(mode holdfast.Mode) int {
	if mode == holdfast.Exclusive {
		return t.all
	}
	return t.exclusive
}
