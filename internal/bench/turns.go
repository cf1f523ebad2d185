package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

// Turns measures how quickly a lock passes to its next owner. All owners lock the same key and hold
// it briefly. After unlocking, an owner locks again only once another owner has the key. As a
// result, all other owners are waiting at every unlock.
//
// For each hold, Run prints the owner's number, the time of the grant, and the time just before the
// unlock, in nanoseconds. The benchmarks in other languages print the same format.
// script/bench-handover.sh computes the result from this output.
type Turns struct {
	Waiters int // number of owners waiting at each unlock
	Turns   int // total number of holds
	Hold    time.Duration

	// Spread is the maximum random delay before an owner locks again. Without it, clients that poll
	// at a fixed interval would all poll at the same time.
	Spread time.Duration
}

// ParseTurns parses the first four arguments of a handover command: WAITERS TURNS HOLD SPREAD. HOLD
// and SPREAD are in milliseconds. At least one more argument must follow, and ParseTurns returns
// these remaining arguments.
func ParseTurns(args []string) (t Turns, rest []string, err error) {
	if len(args) < 5 {
		return t, nil, errors.New("usage: WAITERS TURNS HOLD SPREAD …")
	}
	var numbers [4]int
	for i := range numbers {
		if numbers[i], err = strconv.Atoi(args[i]); err != nil {
			return t, nil, err
		}
	}
	return Turns{
		Waiters: numbers[0], Turns: numbers[1],
		Hold: time.Duration(numbers[2]) * time.Millisecond, Spread: time.Duration(numbers[3]) * time.Millisecond,
	}, args[4:], nil
}

// Run runs the benchmark on key, and prints the turns to w. It returns after the last turn or at
// the first error. The last turn leaves the key locked.
func (t Turns) Run(ctx context.Context, key string, w io.Writer, owner func(i int) Owner) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &turns{Turns: t, out: w, began: time.Now(), next: make(chan struct{}), done: make(chan struct{})}
	var all sync.WaitGroup
	for i := range t.Waiters + 1 {
		all.Go(func() {
			if err := r.take(ctx, owner(i), i, key); err != nil {
				stop(err)
			}
		})
	}
	select {
	case <-r.done:
		stop(nil)
		all.Wait()
		return nil
	case <-ctx.Done():
		all.Wait()
		return context.Cause(ctx)
	}
}

type turns struct {
	Turns
	out   io.Writer
	began time.Time
	done  chan struct{} // closed after the last turn

	mu    sync.Mutex
	taken int
	next  chan struct{} // closed when the next turn starts
}

// take runs the turns of owner number i until ctx is done.
func (r *turns) take(ctx context.Context, owner Owner, i int, key string) error {
	for ctx.Err() == nil {
		if err := owner.Lock(ctx, key); err != nil {
			return err
		}
		started := time.Since(r.began)
		next := r.begin()
		timing.Sleep(ctx, r.Hold)
		if r.end(i, started, time.Since(r.began)) {
			return nil
		}
		if err := owner.Unlock(ctx, key); err != nil {
			return err
		}
		select {
		case <-next:
			timing.Sleep(ctx, rand.N(r.Spread+1))
		case <-ctx.Done():
		}
	}
	return nil
}

// begin signals to the previous owner that a new turn has started. It returns the channel that
// signals the following turn.
func (r *turns) begin() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.next)
	r.next = make(chan struct{})
	return r.next
}

// end prints a completed turn, and reports whether it was the last one.
func (r *turns) end(i int, started, unlocked time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.taken++
	if r.taken > r.Turns.Turns {
		return true
	}
	fmt.Fprintln(r.out, i, started.Nanoseconds(), unlocked.Nanoseconds())
	if r.taken == r.Turns.Turns {
		close(r.done)
		return true
	}
	return false
}
