package redisstore

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strconv"
	"time"

	"holdfast"
	"holdfast/internal/stores/redisconn"
)

// maintain sends heartbeats, ends expired holds, checks whether Redis is available, and reconciles the waiters, until ctx ends.
func (s *Store) maintain(ctx context.Context) {
	heartbeat := time.NewTicker(heartbeatPeriod)
	defer heartbeat.Stop()
	regular := s.after(reconcilePeriod)
	expiry := time.NewTimer(0)
	defer expiry.Stop()
	for {
		reconcile := false
		select {
		case <-heartbeat.C:
		case <-expiry.C:
		case <-s.expiryChanged:
			expiry.Reset(s.untilExpiry())
			continue
		case <-regular:
			regular = s.after(reconcilePeriod)
			reconcile = true
		case <-s.reconciling:
			reconcile = true
		case <-ctx.Done():
			return
		}
		if s.refresh(ctx) != nil {
			continue // the next heartbeat tries again
		}
		if reconcile {
			s.waiters.reconcile(ctx)
		}
		expiry.Reset(s.untilExpiry())
	}
}

// refresh does the due maintenance in Redis, and records whether Redis is available.
func (s *Store) refresh(ctx context.Context) error {
	full, err := s.tickAll(ctx)
	if err != nil && err != errRestoring {
		s.restoration.missedRedis = true
	}
	s.conn.LeaveFormerPrimary(ctx)
	if err == nil || !errors.Is(ctx.Err(), context.Canceled) { // otherwise the store is being closed
		s.setUnavailable(err)
	}
	if err == nil {
		s.setFull(full)
	}
	return err
}

// setFull logs when Redis becomes full, and when it has memory again. The server stays ready, since owners have to extend and
// unlock their holds.
func (s *Store) setFull(full error) {
	switch before := s.full.Swap(full != nil); {
	case full != nil && !before:
		s.options.Log.Error("Redis is full: new holds are refused until it has room; holds can be extended and unlocked", "reason", full)
	case full == nil && before:
		s.options.Log.Info("Redis has room again")
	}
}

// setUnavailable records why Redis is not available, or nil if it is, and logs changes.
func (s *Store) setUnavailable(err error) {
	var message string
	if err != nil {
		message, _ = redisconn.Explain(err)
		if e, ok := errors.AsType[*holdfast.Error](err); ok {
			message = e.Message
		}
		err = errors.New(message)
	}
	s.mu.Lock()
	before := s.unavailable
	s.unavailable = err
	s.mu.Unlock()
	switch {
	case err == nil && before != nil:
		s.options.Log.Info("Redis is there", "server", s.id)
	case err != nil && (before == nil || before.Error() != message):
		s.options.Log.Error("Redis cannot be used; serving anyway, and not ready until it can", "reason", message)
	}
}

// tickAll connects if necessary, advances the lease clock, begins a term if Redis was replaced, and ticks until nothing is due. If
// Redis is full, all this still works, and full is the error of Redis.
func (s *Store) tickAll(ctx context.Context) (full, err error) {
	age := "0"
	if now := time.Now(); now.Sub(s.aged) >= heartbeatPeriod {
		age, s.aged = "1", now
	}
	if s.conn.Client() == nil {
		if err := s.conn.Connect(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.openTerm(ctx); err != nil {
		return nil, err
	}
	if err := s.postponeHolds(ctx); err != nil {
		return nil, err
	}
	if age == "1" {
		s.readName(ctx)
	}
	for {
		// Reset it before the script runs, so that calls of expiresIn by other goroutines are not lost.
		s.nextExpiry.Store(math.MaxInt64)
		now, err := s.tick(ctx, age)
		if err != nil {
			return nil, err
		}
		s.expiresIn(now.left)
		if age == "1" {
			s.changes.expire(now.beat)
		}
		if now.unheard {
			if err := s.forgetFlushed(ctx); err != nil {
				return nil, err
			}
		}
		if now.done < sweepBatch || ctx.Err() != nil {
			return now.full, nil
		}
		runtime.Gosched() // many holds have expired: let other calls run in between
	}
}

// ticked is the answer of the script tick.
type ticked struct {
	done  int64  // the number of changed holds and waiters
	left  int64  // the time until the next hold expires, in ms; -1 if there is none
	event uint64 // the ID of the last event
	full  error  // the error of a Redis that is full

	beat    heartbeat
	unheard bool // Redis had no earlier heartbeat of this server, so it may have lost its data
}

// tick runs the script tick. It also makes Redis continue to send events for some seconds, if this server follows them.
func (s *Store) tick(ctx context.Context, age string) (t ticked, err error) {
	s.waiters.mu.Lock()
	waiters := "0"
	if len(s.waiters.byTicket)+len(s.waiters.reserved) > 0 {
		waiters = "1"
	}
	s.waiters.mu.Unlock()
	linger, floor := s.eventSettings()
	sent := time.Now()
	answer, err := s.run(ctx, s.scripts.tick, s.id, millis(s.options.GracePeriod), waiters,
		linger, strconv.FormatUint(floor, 10), strconv.Itoa(sweepBatch), age, strconv.FormatInt(s.places.newestVersion(), 10))
	if err != nil {
		return t, err
	}
	f := fields{answer}
	t.done, t.left = f.number(), f.number()
	if f.number() == 0 {
		s.reconcileSoon() // Redis has lost its data, or other servers considered this one dead
	}
	s.counts.Expiries.Add(uint64(f.number()))
	t.event = uint64(f.number())
	if text := f.text(); text != "" {
		t.full = errors.New(text)
	}
	t.beat = heartbeat{sent: s.micros(sent), clock: f.number()}
	t.unheard = f.number() == 1
	s.learnClock(t.beat.clock, sent)
	return t, nil
}

// signOffTimeout limits how long a server that stops waits for Redis to remove its heartbeat.
const signOffTimeout = 250 * time.Millisecond

// signOff removes the heartbeat of this server from Redis, so that the other servers do not wait for
// it after a failover.
func (s *Store) signOff() {
	client := s.conn.Client()
	if client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), signOffTimeout)
	defer cancel()
	err := client.Do(ctx, client.B().Zrem().Key(s.keys[0]+"present").Member(s.id).Build()).Error()
	if err != nil {
		s.options.Log.Debug("cannot remove the heartbeat of this server from Redis", "reason", err)
	}
}

// expiresIn records that a hold expires in ms milliseconds.
func (s *Store) expiresIn(ms int64) {
	if ms < 0 {
		return
	}
	at := int64(time.Since(s.start)) + ms*int64(time.Millisecond)
	for next := s.nextExpiry.Load(); at < next; next = s.nextExpiry.Load() {
		if s.nextExpiry.CompareAndSwap(next, at) {
			select {
			case s.expiryChanged <- struct{}{}:
			default:
			}
			return
		}
	}
}

const (
	minSleep = 500 * time.Microsecond // so that maintain does not spin if the clock of this server is ahead of that of Redis
	maxSleep = time.Hour
)

// untilExpiry returns the time until the next hold expires, as far as this server knows.
func (s *Store) untilExpiry() time.Duration {
	next := s.nextExpiry.Load()
	if next == math.MaxInt64 {
		return maxSleep
	}
	return max(time.Duration(next)-time.Since(s.start), minSleep)
}
