package bench

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

// arrivals is a schedule of requests that arrive at random (a Poisson process). It does not depend on
// the responses. Clients take the requests in order, so the part of the schedule that lies in the
// past is a queue that needs no memory. It is safe for concurrent use.
type arrivals struct {
	rate  float64                                   // mean number of requests per second
	sleep func(context.Context, time.Duration) bool // timing.Sleep, except in tests

	mu     sync.Mutex
	random *rand.Rand
	next   time.Time // arrival of the first request that no client has taken
}

// newArrivals returns a schedule that starts now.
func newArrivals(rate int, seed uint64) *arrivals {
	return &arrivals{rate: float64(rate), sleep: timing.Sleep, random: rand.New(rand.NewPCG(seed, 0)), next: time.Now()}
}

// take removes the next request from the schedule, and returns its arrival time.
func (a *arrivals) take() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	due := a.next
	a.next = due.Add(time.Duration(a.random.ExpFloat64() / a.rate * float64(time.Second)))
	return due
}

// backlog estimates from the mean rate how many requests arrived before end and were never taken.
func (a *arrivals) backlog(end time.Time) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.next.Before(end) {
		return 0
	}
	return 1 + int(end.Sub(a.next).Seconds()*a.rate)
}

// pacer makes one client follow a schedule that it shares with the other clients.
//
// A timer can fire a millisecond late, which is longer than many locks take. The service did not
// cause that delay, so a pacer reports the waiting times that exact timers would have produced.
type pacer struct {
	*arrivals
	late time.Duration // how far timers have put this client behind the schedule
}

// await blocks until the client's next request has arrived, and returns how long the request waited
// for a free client. It returns false if ctx is done before the request arrives.
func (p *pacer) await(ctx context.Context) (queued time.Duration, ok bool) {
	due := p.take()
	behind := time.Since(due)
	if behind < 0 {
		ok = p.sleep(ctx, -behind)
		p.late = time.Since(due)
		return 0, ok
	}
	p.late = min(p.late, behind)
	return behind - p.late, true
}
