package redisapi

import (
	"testing"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
)

// Tests that compare random commands with Redis compute much and share nothing between goroutines. So most of their cases run in a
// test binary without the race detector.
func TestWithoutRaceDetector(t *testing.T) {
	needs.Long(t)
	racetest.RunWithout(t, "^TestRandom.*Redis")
}

// cases returns the number of random cases: few in make test and with the race detector, otherwise all.
func cases(few, all int) int {
	if racetest.Enabled {
		return few
	}
	return needs.Cases(few, all)
}
