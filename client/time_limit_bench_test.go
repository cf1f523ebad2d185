package client_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// BenchmarkTimeLimit reports the speed of Do with a time limit as a fraction of its speed without
// one. The two take turns, because a machine's speed drifts.
//
//	go test -run '^$' -bench TimeLimit -benchtime 100x ./client
func BenchmarkTimeLimit(b *testing.B) {
	useRealClock()
	defer useVirtualClock()
	options := [2][]client.Option{nil, {client.TimeLimit(time.Hour)}}
	for _, goroutines := range []int{1, 64} {
		b.Run(fmt.Sprint(goroutines), func(b *testing.B) {
			c := connect(b, serveBusyPoll(b))
			var ratios []float64
			for b.Loop() {
				var took [2]time.Duration
				for i := range took {
					i = (i + len(ratios)) % 2 // the order may matter
					took[i] = timeCallsOfDo(b, c, goroutines, options[i])
				}
				ratios = append(ratios, float64(took[0])/float64(took[1]))
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "median-ratio")
		})
	}
}

// timeCallsOfDo returns how long the goroutines take for a fixed number of calls with empty work.
func timeCallsOfDo(b *testing.B, c *client.Client, goroutines int, options []client.Option) time.Duration {
	const calls = 1024
	work := func(context.Context, []holdfast.Token) error { return nil }
	began := time.Now()
	var all sync.WaitGroup
	for i := range goroutines {
		all.Go(func() {
			keys := holdfast.Keys(fmt.Sprintf("orders/%d", i))
			for range calls / goroutines {
				if err := c.Do(b.Context(), keys, work, options...); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	return time.Since(began)
}
