package metrics

import (
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

func TestOnlyOverlappingCallsShareAResult(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		calls := 0
		read := shared(func() int {
			time.Sleep(time.Second)
			calls++
			return calls
		})
		for want := 1; want <= 2; want++ {
			var scrapes sync.WaitGroup
			for range 5 {
				scrapes.Go(func() {
					if got := read(); got != want {
						t.Errorf("got the result of call %d, want %d", got, want)
					}
				})
			}
			scrapes.Wait()
		}
	})
}
