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

// maintain is the store's background loop. Until ctx is done, it sends heartbeats, ends expired
// holds, tracks whether Redis is available, and reconciles the waiters.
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
			continue // retry on the next heartbeat
		}
		if reconcile {
			s.waiters.reconcile(ctx)
		}
		expiry.Reset(s.untilExpiry())
	}
}

// refresh runs one round of maintenance and records whether Redis is available.
func (s *Store) refresh(ctx context.Context) error {
	full, err := s.tickAll(ctx)
	if err != nil && err != errRestoring {
		s.restoration.missedRedis = true
	}
	s.conn.LeaveFormerPrimary(ctx)
	// Do not report an outage if the call failed only because the store is being closed.
	if err == nil || !errors.Is(ctx.Err(), context.Canceled) {
		s.setUnavailable(err)
	}
	if err == nil {
		s.setFull(full)
	}
	return err
}

// setFull records Redis's out-of-memory error, or nil, and logs transitions. The server stays ready
// while Redis is full, because owners still need to renew and release their holds.
func (s *Store) setFull(full error) {
	before := s.full.Swap(full != nil)
	switch {
	case full != nil && !before:
		s.options.Log.Error("Redis is full: new locks are rejected until memory is freed; existing locks can still be extended and released", "reason", full)
	case full == nil && before:
		s.options.Log.Info("Redis has room again")
	}
}

// setUnavailable records why Redis is unavailable, or nil if it is available, and logs transitions.
func (s *Store) setUnavailable(err error) {
	// A server that starts before Redis cannot tell a new Redis from one that has restarted empty,
	// so it pauses as it would after a restart.
	isFirstPause := err == errRestoring && len(s.restoration.pastTerms) == 0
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
		s.options.Log.Info("Redis is reachable", "server", s.id)
	case err == nil || before != nil && before.Error() == message: // no change
	case isFirstPause:
		s.options.Log.Info("connected to Redis; waiting briefly in case other servers have locks to restore")
	default:
		s.options.Log.Error("Redis cannot be used; serving anyway, and not ready until it can", "reason", message)
	}
}

// tickAll does one round of maintenance in Redis:
//
//  1. It connects, if necessary.
//  2. It advances the lease clock, and starts a new term if the Redis process has changed.
//  3. It calls tick until no more work is due.
//
// These steps succeed even if Redis is out of memory. errFull is then Redis's out-of-memory error.
func (s *Store) tickAll(ctx context.Context) (errFull, err error) {
	age := "0"
	if now := time.Now(); now.Sub(s.agedAt) >= heartbeatPeriod {
		age, s.agedAt = "1", now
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
		// Reset nextExpiry before running the script, not after. While the script runs, another
		// goroutine may call expiresIn, and a later reset would discard that expiry.
		s.nextExpiry.Store(math.MaxInt64)
		now, err := s.tick(ctx, age)
		if err != nil {
			return nil, err
		}
		s.expiresIn(now.left)
		s.observeLevel(now.level)
		if age == "1" {
			s.changes.expire(now.beat)
		}
		if now.firstHeartbeat {
			if err := s.forgetFlushed(ctx); err != nil {
				return nil, err
			}
		}
		if now.done < sweepBatch || ctx.Err() != nil {
			return now.full, nil
		}
		runtime.Gosched() // many holds have expired; let other calls run between batches
	}
}

// tickReply is the reply of tick.lua.
type tickReply struct {
	done  int64  // number of holds and waiters changed
	left  int64  // ms until the next hold expires, or -1 if there is none
	event uint64 // ID of the last event
	full  error  // Redis's out-of-memory error, if any

	beat heartbeat
	// firstHeartbeat is set if Redis had no earlier heartbeat from this server. That can mean that
	// Redis has lost its data.
	firstHeartbeat bool

	level int64 // the feature level of the data; see level.go
}

// tick runs the maintenance script tick.lua once, which sends this server's heartbeat and ends
// expired holds. If this server is subscribed to lock events, the script also tells Redis to keep
// publishing events for several more seconds.
func (s *Store) tick(ctx context.Context, age string) (t tickReply, err error) {
	s.waiters.mu.Lock()
	waiters := "0"
	if len(s.waiters.byTicket)+len(s.waiters.reserved) > 0 {
		waiters = "1"
	}
	s.waiters.mu.Unlock()
	linger, floor := s.eventSettings()
	sent := time.Now()
	reply, err := s.run(ctx, s.scripts.tick, s.id, millis(s.options.GracePeriod), waiters,
		linger, strconv.FormatUint(floor, 10), strconv.Itoa(sweepBatch), age, strconv.FormatInt(s.replySlots.newestVersion(), 10))
	if err != nil {
		return t, err
	}
	f := fields{reply}
	t.done, t.left = f.number(), f.number()
	if f.number() == 0 {
		// Redis did not know that this server has waiters. Either Redis has lost its data, or the
		// other servers have declared this server dead.
		s.reconcileSoon()
	}
	s.counts.Expiries.Add(uint64(f.number()))
	t.event = uint64(f.number())
	if text := f.text(); text != "" {
		t.full = errors.New(text)
	}
	t.beat = heartbeat{sent: s.micros(sent), clock: f.number()}
	t.firstHeartbeat = f.number() == 1
	t.level = f.number()
	s.observeClock(t.beat.clock, sent)
	return t, nil
}

// removeHeartbeatTimeout limits how long a stopping server waits for Redis to remove its heartbeat.
const removeHeartbeatTimeout = 250 * time.Millisecond

// removeHeartbeat removes the heartbeat of this server from Redis, so that the other servers do not
// wait for this one after a failover.
func (s *Store) removeHeartbeat() {
	client := s.conn.Client()
	if client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeHeartbeatTimeout)
	defer cancel()
	err := client.Do(ctx, client.B().Zrem().Key(s.keys[0]+"present").Member(s.id).Build()).Error()
	if err != nil {
		s.options.Log.Debug("cannot remove the heartbeat of this server from Redis", "reason", err)
	}
}

// expiresIn ensures that the next round of maintenance starts within ms milliseconds. Callers
// typically pass the time until a hold expires, or 0 to request a round immediately. A negative
// value is ignored.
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
	minSleep = 500 * time.Microsecond // prevents spinning if the local clock is ahead of Redis
	maxSleep = time.Hour
)

// untilExpiry returns the time until the earliest expiry that this server knows of.
func (s *Store) untilExpiry() time.Duration {
	next := s.nextExpiry.Load()
	if next == math.MaxInt64 {
		return maxSleep
	}
	return max(time.Duration(next)-time.Since(s.start), minSleep)
}
