package redisstore

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/platform/timing"
)

// After a failover, Redis may lack its last changes. So each server repeats its own ones before any other script runs: see
// term.go. Redis grants nothing for a fixed pause, and for as long as a server makes progress in its replay; it
// waits only briefly for a silent server (lua/term.lua). Then requests that wait are evaluated again.

// restoration is the state of a server between two terms. Only maintain uses it.
type restoration struct {
	next     *term           // the last term for which it has repeated its changes
	left     map[string]bool // the terms before
	lost     []change
	reached  int64 // by the lease clock before the term, in µs
	late     bool  // the other servers had begun the term before this one repeated its changes
	evaluate bool  // its waiters must be evaluated

	// A replay that fails continues where it stopped, since all servers wait for it.
	replaying string // the term for which lost was computed; "" if no replay is in progress
	replayed  int    // the number of changes in lost that Redis has received
	tooLate   int64  // the number of these that Redis could not apply

	// missedRedis is set once Redis has been unavailable. If Redis is empty after that, it may have
	// restarted, and other servers may be about to replay their changes.
	missedRedis bool
}

// repeatBatch is the number of changes in one script.
const repeatBatch = 100

// openTerm confirms that the process of Redis that was in charge still is. If not, it repeats the last changes, and begins the
// next term when all servers have done so.
func (s *Store) openTerm(ctx context.Context) error {
	for began := time.Now(); time.Since(began) < heartbeatPeriod; {
		sent := time.Now()
		if err := s.advanceLease(ctx); err != nil {
			return err
		}
		t, advanced := s.term.Load(), !s.lease.seen.Before(sent)
		if t == nil {
			return nil
		}
		if advanced && t.name == s.lease.script {
			t.confirmed.Store(s.micros(sent))
			return nil
		}
		s.endTerm(t)
		if advanced {
			if open, err := s.restore(ctx, s.lease.script); err != nil {
				return err
			} else if open {
				s.beginTerm(sent)
				return nil
			}
		}
		if !timing.Sleep(ctx, termPause) {
			return context.Cause(ctx)
		}
	}
	return errRestoring
}

// restore repeats the changes that Redis may have lost. It reports whether all servers have done so.
func (s *Store) restore(ctx context.Context, name string) (open bool, err error) {
	r, step := &s.restoration, "last"
	if r.next == nil && !r.missedRedis {
		step = "new"
	}
	if r.next != nil && r.next.name != name {
		if done, err := s.repeatChanges(ctx, name); !done {
			return false, err
		}
		r.left[r.next.name] = true
	}
	if r.next == nil || r.next.name != name {
		r.next = s.newTerm(name)
		if client := s.conn.Client(); client != nil { // no call runs them before the term begins
			err := s.load(ctx, client, r.next, false, s.scripts.lock, s.scripts.unlock, s.scripts.batch, s.scripts.extend, s.scripts.claim, s.scripts.tick)
			if isRejection(err) { // after other errors, each script is loaded on first use
				return false, s.failure(ctx, err)
			}
		}
	}
	answer, err := s.runTerm(ctx, name, step, nil)
	return answer.state == "open", err
}

// repeatChanges does not finish if another term has begun.
func (s *Store) repeatChanges(ctx context.Context, name string) (done bool, err error) {
	r := &s.restoration
	if r.replaying != name {
		answer, err := s.runTerm(ctx, name, "first", nil)
		if err != nil || answer.state == "other" {
			return false, err
		}
		s.changes.foundHeartbeat(answer.heartbeat)
		r.lost = s.changes.lost(answer.before, s.micros(time.Now()))
		r.replaying, r.replayed, r.tooLate, r.late = name, 0, 0, answer.state == "open"
	}
	for batch := range slices.Chunk(r.lost[r.replayed:], repeatBatch) {
		answer, err := s.runTerm(ctx, name, "more", batch)
		if err != nil || answer.state == "other" {
			return false, err
		}
		r.replayed += len(batch)
		r.tooLate += answer.lost
		r.late = answer.state == "open"
	}
	if err := s.waiters.restore(ctx, name); err != nil {
		return false, err
	}
	if r.tooLate > 0 {
		s.options.Log.Error("this server has reached Redis too late after a failover, and its clients have lost locks", "locks", r.tooLate)
	}
	r.replaying = ""
	return true, nil
}

// beginTerm lets all calls go on. sent is the time of the last heartbeat.
func (s *Store) beginTerm(sent time.Time) {
	r := &s.restoration
	r.next.confirmed.Store(s.micros(sent))
	r.next.begun.Store(s.micros(time.Now()))
	s.term.Store(r.next)
	r.evaluate = true
	s.reconcileSoon()
	for i := range r.lost {
		switch c := &r.lost[i]; {
		case c.kind == revoked:
			s.revokeAgain(*c.revocation)
		case c.kind == ended && r.late: // the owner may have asked for the hold again
			token := holdfast.Token{Key: c.hold.Key, Version: c.hold.Version}
			s.unlockLater(holdfast.UnlockRequest{UID: c.hold.UID, Tokens: []holdfast.Token{token}}, s.start.Add(time.Duration(c.asked)*time.Microsecond), false)
		}
	}
	r.lost, r.replaying = nil, ""
}

// termState is the answer of lua/term.lua.
type termState struct {
	state  string
	before uint64 // the version counter from before the term
	lost   int64  // the number of holds that could not be repeated in time

	heartbeat int64 // the time of the last heartbeat of this server that Redis has; only after the step "first"
}

func (s *Store) runTerm(ctx context.Context, name, step string, changes []change) (termState, error) {
	reached, previous := int64(0), ""
	if step == "first" {
		reached, previous = s.restoration.reached, s.restoration.next.name
	}
	args := []string{name, s.id, step, strconv.FormatInt(s.places.newestVersion(), 10), strconv.FormatInt(reached, 10), previous}
	now := s.micros(time.Now())
	for i := range changes {
		c := &changes[i]
		if c.kind == revoked {
			continue
		}
		h := &c.hold
		left := h.Exp.Milliseconds() - (now-c.answered)/1000
		mode := encodeMode(&holdfast.Ask{Mode: h.Mode, Limit: h.Limit})
		if c.kind == updated {
			mode = c.update.String()
		}
		args = append(args, h.Key, h.UID, strconv.FormatUint(h.Version, 10), c.kind.String(), strconv.FormatInt(left, 10), millis(h.Exp),
			mode, h.Note)
	}
	answer, err := s.run(ctx, s.scripts.term, args...)
	f := fields{answer}
	return termState{f.text(), uint64(f.number()), f.number(), f.number()}, err
}

// restore corrects the queues before a term: requests may have left since, and others may be lost. It does nothing if the store
// is closed.
func (q *waiters) restore(ctx context.Context, term string) error {
	orphans, missing, _ := q.compare(ctx)
	var args []string
	for _, o := range orphans {
		claimed := ""
		if o.claimed {
			claimed = "claimed"
		}
		if !o.reserved {
			args = append(args, o.position, o.ticket, "", claimed, "", "", "", "")
		}
	}
	for i := range missing {
		w := &missing[i]
		args = append(args, w.position, w.ticket, w.uid, w.asks, millis(w.asked.Exp), w.asked.Note, millis(time.Since(w.since)), strings.Join(w.asked.Within, "\x00"))
	}
	for batch := range slices.Chunk(args, 8*repeatBatch) {
		if _, err := q.store.run(ctx, q.store.scripts.waitAgain, append([]string{term, q.store.id}, batch...)...); err != nil {
			return err
		}
	}
	return nil
}

// evaluate makes Redis grant the requests of this server that it can grant. Otherwise they would wait for the next change.
func (q *waiters) evaluate(ctx context.Context) error {
	var positions []string
	q.mu.Lock()
	for _, w := range q.byTicket {
		if w.position != "" {
			positions = append(positions, w.position)
		}
	}
	q.mu.Unlock()
	for batch := range slices.Chunk(positions, repeatBatch) {
		if _, err := q.store.run(ctx, q.store.scripts.evaluate, batch...); err != nil {
			return err
		}
	}
	return nil
}
