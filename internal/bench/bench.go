// Package bench measures a lock service with clients that repeatedly lock and unlock keys, either as
// fast as they can or at a fixed mean rate. Clients reach the service through the [Owner] interface,
// so that different services can be compared under the same load.
package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	randv2 "math/rand/v2"
	"os"
	"strconv"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/platform/timing"
)

// Load configures the clients. Its struct tags define command-line flags.
type Load struct {
	Clients  int           `default:"64" placeholder:"N" help:"Number of concurrent clients, from 1 to 10000. Each has one request in flight at a time. (default ${default})"`
	Rate     int           `placeholder:"N" help:"Mean number of pairs to start per second, across all clients, up to 1000000. (default: as many as possible)"`
	Keys     Keys          `default:"own" complete:"own,shared" placeholder:"KEYS" help:"Keys to lock: own (one per client), shared (one for all clients), or a number of keys to choose from at random. (default ${default})"`
	Hold     time.Duration `default:"0s" placeholder:"DURATION" help:"How long a client holds each lock, up to 1h. (default ${default})"`
	Duration time.Duration `default:"10s" placeholder:"DURATION" help:"How long to measure, up to 1h. (default ${default})"`
	Warmup   time.Duration `default:"1s" placeholder:"DURATION" help:"How long to run before measuring, up to 1h. (default ${default})"`
}

// Upper limits on a Load, so that a forgotten benchmark eventually stops.
const (
	maxClients  = 10_000
	maxRate     = 1_000_000
	maxDuration = time.Hour
)

// Validate returns an error if a setting is out of range. kong calls it after parsing the flags.
func (l Load) Validate() error {
	switch {
	case l.Clients < 1 || l.Clients > maxClients:
		return fmt.Errorf("--clients: must be from 1 to %d", maxClients)
	case l.Rate < 0 || l.Rate > maxRate:
		return fmt.Errorf("--rate: must be from 1 to %d", maxRate)
	case l.Hold < 0 || l.Hold > maxDuration:
		return fmt.Errorf("--hold: must be from 0s to %v", maxDuration)
	case l.Duration <= 0 || l.Duration > maxDuration:
		return fmt.Errorf("--duration: must be more than 0s, and at most %v", maxDuration)
	case l.Warmup < 0 || l.Warmup > maxDuration:
		return fmt.Errorf("--warmup: must be from 0s to %v", maxDuration)
	}
	return nil
}

// Main is the main function of a benchmark command. It calls run, and exits with status 1 if run
// fails.
func Main(program string, run func(context.Context) error) {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, program+":", err)
		os.Exit(1)
	}
}

// Keys is the number of keys that the clients share. Zero gives each client its own key.
type Keys int

func (k *Keys) UnmarshalText(text []byte) error {
	switch string(text) {
	case "own":
		*k = 0
		return nil
	case "shared":
		*k = 1
		return nil
	}
	n, err := strconv.Atoi(string(text))
	if err != nil || n < 1 {
		return fmt.Errorf("must be own, shared, or a number from 1, not %q", text)
	}
	*k = Keys(n)
	return nil
}

func (k Keys) MarshalText() ([]byte, error) {
	switch k {
	case 0:
		return []byte("own"), nil
	case 1:
		return []byte("shared"), nil
	}
	return strconv.AppendInt(nil, int64(k), 10), nil
}

// Owner is one client of a lock service. It is used by only one goroutine.
type Owner interface {
	// Lock blocks until it has acquired key or ctx is done.
	Lock(ctx context.Context, key string) error

	// Unlock releases key, which is the key of the last successful Lock.
	Unlock(ctx context.Context, key string) error
}

// ErrNotHeld is the error that Unlock returns if the hold has expired.
var ErrNotHeld = errors.New("not held any more")

const (
	// afterError is how long a client sleeps after a failed call, so that it does not overload a
	// failing server.
	afterError = 10 * time.Millisecond

	// unlockTimeout limits how long the final unlocks may take after the run has ended.
	unlockTimeout = 10 * time.Second
)

// Run runs the given load, which must be valid, and returns the measurements. It calls the owner
// function once to create each client. If ctx is cancelled before the load ends, Run returns the
// cause of the cancellation.
func Run(ctx context.Context, load Load, owner func(client int, uid string) Owner) (Result, error) {
	run := "bench/" + rand.Text()[:8] + "/" // avoids conflicts with holds of an earlier run
	clients := make([]*client, load.Clients)
	for i := range clients {
		name := run + strconv.Itoa(i)
		clients[i] = &client{owner: owner(i, name), key: func() string { return name }, hold: load.Hold, errors: map[string]int{}}
		if load.Keys > 0 {
			clients[i].key = func() string { return run + strconv.Itoa(randv2.IntN(int(load.Keys))) }
		}
	}
	var schedule *arrivals
	if load.Rate > 0 {
		schedule = newArrivals(load.Rate, randv2.Uint64())
		for _, c := range clients {
			c.pacer = &pacer{arrivals: schedule}
		}
	}
	begin := time.Now().Add(load.Warmup)
	end := begin.Add(load.Duration)
	running, stop := context.WithDeadline(ctx, end)
	defer stop()
	ending, cancel := context.WithDeadline(context.WithoutCancel(ctx), end.Add(unlockTimeout))
	defer cancel()
	var all sync.WaitGroup
	for _, c := range clients {
		all.Go(func() { c.run(running, ending, begin, end) })
	}
	all.Wait()
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	result := sum(load, clients)
	if schedule != nil {
		result.countUnfinished(clients, schedule.backlog(end))
	}
	return result, nil
}

// client is one client of the load, together with its measurements.
type client struct {
	owner Owner
	key   func() string // returns the next key to lock
	hold  time.Duration
	pacer *pacer // nil unless the load has a rate

	pairs        int
	lock, unlock histogram
	errors       map[string]int // by code
	unfinished   bool           // the run ended during a pair
}

// run locks and unlocks keys until runCtx is done, and counts the pairs that complete within the
// given time interval. Unlocks use unlockCtx, which outlives runCtx, so that no key stays locked.
func (c *client) run(runCtx, unlockCtx context.Context, begin, end time.Time) {
	duration := end.Sub(begin)
	for runCtx.Err() == nil {
		var queued time.Duration
		if c.pacer != nil {
			var arrived bool
			queued, arrived = c.pacer.await(runCtx)
			if !arrived {
				return
			}
		}
		// Times are kept as offsets from begin, because time.Since is twice as fast as time.Now.
		key, started := c.key(), time.Since(begin)
		if err := c.owner.Lock(runCtx, key); err != nil {
			c.failed(runCtx, err)
			continue
		}
		locked := time.Since(begin)
		began := locked
		if c.hold > 0 {
			timing.Sleep(runCtx, c.hold)
			began = time.Since(begin)
		}
		if err := c.owner.Unlock(unlockCtx, key); err != nil {
			c.failed(runCtx, err)
			continue
		}
		done := time.Since(begin)
		c.unfinished = done > duration
		if done > 0 && !c.unfinished {
			c.pairs++
			c.lock.add(queued + locked - started)
			c.unlock.add(done - began)
		}
	}
}

// failed counts err and backs off, unless err was caused by the end of the run.
func (c *client) failed(running context.Context, err error) {
	if running.Err() != nil && errors.Is(err, context.Cause(running)) {
		c.unfinished = true
		return
	}
	code := "error"
	if known := holdfast.ErrorCode(err); known != "" {
		code = string(known)
	} else if errors.Is(err, ErrNotHeld) {
		code = "not_held"
	}
	c.errors[code]++
	timing.Sleep(running, afterError)
}
