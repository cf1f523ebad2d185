package engine

import (
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

func TestWallClockIsExact(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 1))
		var clock wallClock
		for range 1000 {
			if now, want := clock.now(), time.Now(); !now.Equal(want) || now.Sub(want) != 0 {
				t.Fatalf("the clock shows %v, and the time is %v", now, want)
			}
			time.Sleep(time.Duration(random.IntN(int(2 * wallClockInterval))))
		}
	})
}
