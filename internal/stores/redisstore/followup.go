package redisstore

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
)

// When Redis does not answer, the server answers its client, and finishes the work later: it revokes grants, and repeats unlocks.
// Neither ends holds that their owner has asked for again.

const (
	followUpTime  = 10 * time.Minute // how long a follow-up is repeated; tick.lua keeps answers for the same time
	followUpPause = 250 * time.Millisecond
	maxFollowUps  = 10_000 // further follow-ups are dropped: in an outage, only the first scripts may have reached Redis
)

// followUps are the follow-ups that have not succeeded yet. Each has a goroutine, and they run one after the other.
type followUps struct {
	count atomic.Int64
	mu    sync.Mutex
	over  bool // one has failed since the store was closed, and so would the others
}

// followUp calls run in the background until it succeeds: an error means that Redis did not answer. When the store is closed, it makes a
// last attempt.
func (s *Store) followUp(run func() error) {
	f := &s.followUps
	if f.count.Load() >= maxFollowUps || !s.beginWaiting() {
		return
	}
	f.count.Add(1)
	go func() {
		defer s.waiting.Done()
		defer f.count.Add(-1)
		for began, done := time.Now(), false; !done && time.Since(began) < followUpTime; {
			select {
			case <-s.after(followUpPause):
			case <-s.closing:
			}
			f.mu.Lock()
			if !f.over {
				done = run() == nil
				f.over = !done && s.stopping()
			}
			done = done || f.over
			f.mu.Unlock()
		}
	}()
}

// places are the hash fields in which Redis keeps the answers of scripts that may grant something; see lua/keep.lua. Each place
// is used for one script at a time, so there are about as many places as scripts in flight.
type places struct {
	mu     sync.Mutex
	free   []*place
	count  int
	newest int64 // the highest version in all answers
}

type place struct {
	field string
	calls int
}

func (p *place) String() string { return p.field + " " + strconv.Itoa(p.calls) }

func (p *places) take() *place {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.free) - 1; last >= 0 {
		found := p.free[last]
		p.free = p.free[:last]
		found.calls++
		return found
	}
	p.count++
	return &place{field: strconv.Itoa(p.count)}
}

func (p *places) put(free *place, answer rueidis.RedisMessage) {
	newest := newestVersion(answer)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest, newest)
	p.free = append(p.free, free)
}

// noteVersion records a version from an answer that has no place.
func (p *places) noteVersion(version int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest, version)
}

func (p *places) newestVersion() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest
}

// newestVersion returns the highest version in an answer with a grant. All other numbers in it are smaller.
func newestVersion(answer rueidis.RedisMessage) (newest int64) {
	if answer.IsInt64() {
		newest, _ = answer.AsInt64()
		return newest
	}
	list, _ := answer.ToArray()
	for i := range list {
		if list[i].IsInt64() {
			n, _ := list[i].AsInt64()
			newest = max(newest, n)
		}
	}
	return newest
}

// runKeeping is runWithin for a script whose answer Redis keeps. If the answer is lost, runKeeping returns its place, which the
// caller must pass to revokeLost.
func (s *Store) runKeeping(ctx context.Context, w *window, script *script, args []string) (answer rueidis.RedisMessage, lost *place, err error) {
	place := s.places.take()
	answer, err = s.runWithin(ctx, w, script, append(args, s.answers, place.String()))
	if outcomeUnknown(err) {
		return answer, place, err
	}
	s.places.put(place, answer)
	return answer, nil, err
}

// revokeLost revokes the grants in a lost answer, as soon as Redis answers again. revocations returns the arguments of revoke.lua
// for each grant in the answer.
func (s *Store) revokeLost(lost *place, revocations func(answer rueidis.RedisMessage) [][]string) {
	if lost == nil {
		return
	}
	s.followUp(func() error {
		answer, err := s.runAny(context.Background(), s.scripts.kept, []string{s.answers, lost.String()})
		if err != nil {
			return err
		}
		s.places.put(lost, answer)
		for _, args := range revocations(answer) {
			if args != nil && args[3] != uncounted { // otherwise another answer may deliver the grant
				_, _ = s.revoke(args) // revoke repeats itself if necessary
			}
		}
		return nil
	})
}
