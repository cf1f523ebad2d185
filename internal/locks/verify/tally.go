package verify

import "holdfast"

// tally counts holds, so that a grant can be checked without visiting each of them.
type tally struct{ all, exclusive int }

// add adds change, which is 1 or -1, to the count of holds in mode.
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
