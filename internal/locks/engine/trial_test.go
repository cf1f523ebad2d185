package engine

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

var (
	trialSeed  = flag.Uint64("trial.seed", 0, "the first seed of TestRandomLogFailures")
	trialSeeds = flag.Int("trial.seeds", 200, "the number of seeds of TestRandomLogFailures")
)

// Commands may be lost or delayed before they reach the table. Even so, two owners must never both be told that they hold the
// same key, unless they share it. In the end the queues must be empty, and there must be no hold that its owner was not told of.
//
// The seed determines all random choices, but not the order in which goroutines run. So
// run a seed that failed several times.
func TestRandomLogFailures(t *testing.T) {
	for i := range *trialSeeds {
		seed := *trialSeed + uint64(i)
		if report := try(t, seed); report != "" {
			t.Fatalf("seed %d: %s\nto repeat it: go test ./internal/locks/engine -run TestRandomLogFailures -count 20 -failfast -trial.seed %d -trial.seeds 1",
				seed, report, seed)
		}
	}
}

// trial is a service with owners that send random requests. It also acts as the service's log, and
// in that role loses and delays commands; see Propose. With every second seed, the leader never
// changes, and must then revoke every undelivered grant.
type trial struct {
	*Service
	changes    bool                     // the leadership changes
	exp, grace time.Duration            // the shortest TTL of any hold; the grace period
	slowest    time.Duration            // the longest time that a command takes to reach the table
	modes      map[string]holdfast.Mode // by key: the mode of all requests, unless upgrades is set
	upgrades   bool                     // requests have either mode, so that holds are upgraded
	calm       chan struct{}            // closed when no more failures occur

	mu      sync.Mutex // guards the fields below
	rng     *rand.Rand // of the log
	leads   bool
	term    int
	beliefs []*belief
	forced  map[table.OwnedToken]time.Time
	unsure  map[unsure]bool
	events  []event
}

// belief is a hold that was delivered to its owner, and the period during which the owner relies on
// it.
type belief struct {
	table.OwnedToken
	mode        holdfast.Mode
	from, until time.Time
}

// unsure is a hold that may exist without having been delivered.
type unsure struct{ uid, key string }

// event is a line of the timeline.
type event struct {
	at   time.Time
	text string
}

var trialKeys = []string{"k1", "k2", "k3"}

func newTrial(seed uint64) *trial {
	rng := rand.New(rand.NewPCG(seed, 0))
	tr := &trial{
		changes: seed%2 == 1, exp: time.Hour, grace: gracePeriod, slowest: 3 * time.Millisecond,
		modes: map[string]holdfast.Mode{}, calm: make(chan struct{}), rng: rng,
		forced: map[table.OwnedToken]time.Time{}, unsure: map[unsure]bool{},
	}
	if rng.IntN(2) == 0 {
		tr.exp = time.Duration(3+rng.IntN(10)) * time.Millisecond
	}
	if rng.IntN(2) == 0 {
		tr.grace = time.Duration(1+rng.IntN(20)) * time.Millisecond
	}
	if rng.IntN(3) == 0 {
		tr.slowest = 15 * time.Millisecond
	}
	for _, key := range trialKeys {
		tr.modes[key] = holdfast.Mode(rng.IntN(4) / 3) // exclusive, mostly
	}
	tr.upgrades = rng.IntN(3) == 0
	tr.Service = NewService(New(0), tr, tr.grace)
	return tr
}

// try runs one seed, and returns a description of the first problem, or "".
func try(t *testing.T, seed uint64) (report string) {
	defer func() {
		if left := recover(); left != nil {
			report = fmt.Sprint(left)
		}
	}()
	bubble.Test(t, func(*testing.T) {
		tr := newTrial(seed)
		ctx, stop := context.WithCancel(context.Background())
		var leader, owners sync.WaitGroup
		leader.Go(func() { tr.lead(ctx) })
		for i := range 4 {
			o := &owner{trial: tr, uid: fmt.Sprint("u", i), rng: rand.New(rand.NewPCG(seed, uint64(1+i)))}
			owners.Go(o.live)
		}
		owners.Wait()
		close(tr.calm)
		time.Sleep(4*tr.grace + 2*time.Second) // until all grace periods and retries are over
		synctest.Wait()
		if problems := tr.check(); len(problems) > 0 {
			report = tr.report(problems[0])
		}
		stop()
		leader.Wait()
		tr.Stop()
		tr.Wait()
	})
	return report
}

// problem is a violation of the rules on a key, and when it was seen.
type problem struct {
	key  string
	at   time.Time
	text string
}

// check returns the problems at the end of a trial.
func (tr *trial) check() (problems []problem) {
	wrong := func(key string, at time.Time, format string, args ...any) {
		problems = append(problems, problem{key, at, fmt.Sprintf(format, args...)})
	}
	for i, b := range tr.beliefs {
		for forced, at := range tr.forced {
			// A greater version belongs to an upgrade that may not have been delivered.
			if forced.UID == b.UID && forced.Key == b.Key && forced.Version >= b.Version && at.Before(b.until) {
				b.until = at
			}
		}
		for _, other := range tr.beliefs[:i] {
			if (b.mode == holdfast.Exclusive || other.mode == holdfast.Exclusive) && b.overlaps(other) {
				wrong(b.Key, b.from, "%s was told %v while %s was told %v", b.UID, b.Token, other.UID, other.Token)
			}
		}
	}
	for _, key := range trialKeys {
		state := tr.engine.get(key, math.MaxInt)
		for _, h := range state.Holders {
			if !tr.unsure[unsure{h.UID, key}] {
				wrong(key, time.Now(), "%s still holds %q, version %d, and was not told of it", h.UID, key, h.Version)
			}
		}
		for _, left := range state.Waiters {
			wrong(key, time.Now(), "%s is still queued for %q", left.UID, key)
		}
	}
	for position := range tr.engine.queue {
		wrong("", time.Now(), "a request still waits at position %d, which is no longer queued", position)
	}
	return problems
}

// overlaps reports whether another owner relied on a hold on the same key at the same time.
func (b *belief) overlaps(other *belief) bool {
	return b.Key == other.Key && b.UID != other.UID &&
		b.from.Before(b.until) && other.from.Before(other.until) &&
		b.from.Before(other.until) && other.from.Before(b.until)
}

// say adds an event to the timeline.
func (tr *trial) say(format string, args ...any) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.events = append(tr.events, event{time.Now(), fmt.Sprintf(format, args...)})
}

// report describes a problem, with the events that concern its key.
func (tr *trial) report(p problem) string {
	var lines []string
	for _, e := range tr.events {
		others := slices.ContainsFunc(trialKeys, func(key string) bool { return strings.Contains(e.text, key) })
		if !e.at.After(p.at) && (strings.Contains(e.text, p.key) || !others) {
			lines = append(lines, fmt.Sprintf("\n%9.3f ms  %s", e.at.Sub(tr.events[0].at).Seconds()*1000, e.text))
		}
	}
	const maxLines = 50
	return p.text + strings.Join(lines[max(0, len(lines)-maxLines):], "")
}
