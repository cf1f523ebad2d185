package metrics

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/platform/stats"
	"holdfast/internal/test/bubble"
)

func TestOnlyOverlappingScrapesShareAMeasurement(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		set, reads := New("v1.0.0", "memory"), 0
		set.PrefixUsage(func(context.Context) ([]stats.PrefixUsage, error) {
			time.Sleep(time.Second)
			reads++
			return []stats.PrefixUsage{{Prefix: "deploy/", Holds: reads}}, nil
		})
		for want := 1; want <= 2; want++ {
			var scrapes sync.WaitGroup
			for range 5 {
				scrapes.Go(func() {
					wantLines(t, scrape(t, set), fmt.Sprintf(`holdfast_prefix_holds{prefix="deploy/"} %d`, want))
				})
			}
			scrapes.Wait()
		}
	})
}
