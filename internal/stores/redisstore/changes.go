package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/history"
	"holdfast/internal/platform/timing"
)

// changes has the last changes of holds through this server. A replica that lacks them may take over from the primary, and then
// the server repeats them: see restore.go. All times are in µs since the store was opened.
type changes struct {
	mu             sync.Mutex
	latest, before []change // in the order of the answers
	older          []change // from the generations that preceded before, without the grants
	rotated        int64    // when latest became before
	confirmed      int64    // the age of a change counts up to this time; see expire
	repeated       int64    // when they were read to be repeated. The answer to an earlier script may be from before the failover

	heartbeats []heartbeat // the last maxHeartbeats
	replicated int64       // the new primary has all changes that were answered before this time
}

// heartbeat is a heartbeat of this server. A Redis that has it also has every change that was
// answered before it was sent.
type heartbeat struct {
	sent  int64
	clock int64 // the time of Redis in µs, as stored in `present`
}

// change is a change of a hold by a script.
type change struct {
	kind       changeKind
	asked      int64 // a time before the change
	answered   int64
	hold       holdfast.Hold // an extension has no mode
	revocation *[]string     // arguments of revoke.lua, if kind is revoked
	update     *update       // if kind is updated
}

// update describes how a transaction has changed a hold. The new value and the new TTL are in
// change.hold; either is zero if it has not changed.
type update struct {
	number   uint64 // from the version counter: it orders the updates of all servers
	shortens bool   // the hold expires earlier than before
	replaced string // the previous value, if the value has changed
}

// String returns the argument for readUpdate in lua/term.lua.
func (u *update) String() string {
	shortens := 0
	if u.shortens {
		shortens = 1
	}
	return fmt.Sprintf("%d %d %s", u.number, shortens, u.replaced)
}

type changeKind byte

const (
	granted changeKind = iota
	again              // the owner has asked for the hold again, perhaps because the first answer was lost
	extended
	updated // a transaction has set the value or the TTL
	ended
	revoked   // Redis decides which holds end
	withdrawn // granted or again, but the client did not get the answer, or the hold is known to be gone
)

// String returns the word for lua/term.lua.
func (k changeKind) String() string {
	return [...]string{"granted", "again", "extended", "updated", "ended", "revoked"}[k]
}

const (
	// remembered is the age up to which grants are replayed, unless more than maxChanges changes
	// have followed.
	remembered = 10 * time.Second
	maxChanges = 1 << 15

	// rememberedLonger is how long all other changes are kept. One server may grant a hold and
	// another one end it, and the grant must not be replayed without its end.
	rememberedLonger = 3 * remembered

	maxHeartbeats = int(rememberedLonger / heartbeatPeriod)
)

// grants reports whether the replay of a change of this kind may create a hold.
func (k changeKind) grants() bool { return k == granted || k == again }

// add adds the changes by a script that was sent at `sent`. It returns false if that is too late to repeat them.
func (c *changes) add(sent, answered int64, all ...change) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if sent <= c.repeated {
		return false
	}
	if answered-c.rotated > remembered.Microseconds() || len(c.latest) >= maxChanges {
		spare := c.rotate(answered)
		if cap(spare) <= 2*maxChanges {
			clear(spare)
			c.latest = spare[:0]
		}
	}
	for i := range all {
		all[i].answered = answered
	}
	c.latest = append(c.latest, all...)
	return true
}

// rotate starts a new generation, and returns the array that is no longer used. The caller must
// hold c.mu.
func (c *changes) rotate(now int64) (spare []change) {
	for i := range c.before {
		if kind := c.before[i].kind; !kind.grants() && kind != withdrawn {
			c.older = append(c.older, c.before[i])
		}
	}
	if excess := len(c.older) - maxChanges; excess > 0 {
		c.older = slices.Delete(c.older, 0, excess)
	}
	spare = c.before
	c.before, c.latest, c.rotated = c.latest, nil, now
	return spare
}

// expire records a heartbeat that Redis has answered, and frees the changes that are too old to be
// replayed. Changes do not age while Redis is unreachable.
func (c *changes) expire(beat heartbeat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.heartbeats) == maxHeartbeats {
		c.heartbeats = slices.Delete(c.heartbeats, 0, 1)
	}
	c.heartbeats = append(c.heartbeats, beat)
	if c.repeated > 0 && beat.sent-c.repeated < remembered.Microseconds() {
		return // the replay has written the changes again, so the next failover may lose them too
	}
	c.confirmed = beat.sent
	if beat.sent-c.rotated > remembered.Microseconds() {
		c.rotate(beat.sent)
	}
	c.older = slices.DeleteFunc(c.older, func(old change) bool {
		return c.confirmed-old.answered > rememberedLonger.Microseconds()
	})
	if len(c.older) == 0 {
		c.older = nil
	}
}

// foundHeartbeat records the last heartbeat of this server that a new primary has, by the time of
// Redis. The next call of lost omits the changes that precede the heartbeat.
func (c *changes) foundHeartbeat(clock int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replicated = 0
	for _, beat := range c.heartbeats {
		if beat.clock == clock {
			c.replicated = beat.sent
		}
	}
}

// lost returns the changes that a Redis with this version counter may lack. Those that have ended holds come first.
func (c *changes) lost(counter uint64, now int64) []change {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.repeated = now
	since := c.replicated // Redis has a change from after this time, and so all that were answered before it
	shortened := map[holdfast.Token]int64{}
	c.each(func(change *change) {
		if change.kind == granted && change.hold.Version <= counter {
			since = max(since, change.asked)
		}
		if change.kind == updated && change.update.shortens {
			shortened[change.token()] = change.asked
		}
	})
	var ends, others []change
	c.each(func(change *change) {
		switch {
		case change.answered < since, change.kind == withdrawn:
		case change.kind.grants() && c.confirmed-change.answered > remembered.Microseconds():
		case change.kind == updated && change.update.number <= counter:
		case change.kind == revoked:
			if args := ofNewHolds(*change.revocation, counter); args != nil {
				others = append(others, changeOfRevocation(args))
			}
		case change.kind == ended:
			ends = append(ends, *change)
		case (change.kind == extended || change.kind == again) && change.answered < shortened[change.token()]:
			superseded := *change // its TTL must not undo the later, shorter one
			superseded.hold.Exp = 0
			others = append(others, superseded)
		default:
			others = append(others, *change)
		}
	})
	return append(ends, others...)
}

// grantedKeys returns the keys of the grants that are remembered.
func (c *changes) grantedKeys() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var keys []string
	c.each(func(change *change) {
		if change.kind.grants() {
			keys = append(keys, change.hold.Key)
		}
	})
	return keys
}

// forgetGrants forgets the grants of these keys that were answered before the given time.
func (c *changes) forgetGrants(keys map[string]bool, before int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.each(func(change *change) {
		if change.kind.grants() && change.answered < before && keys[change.hold.Key] {
			change.kind = withdrawn
		}
	})
}

// withdraw forgets an answer with these holds, since its client did not get it. Of several answers with a hold, it forgets the one by
// which the hold ends first.
func (c *changes) withdraw(uid string, tokens []holdfast.Token) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := make([]*change, len(tokens))
	c.each(func(change *change) {
		if h := &change.hold; change.kind.grants() && h.UID == uid {
			i := slices.Index(tokens, holdfast.Token{Key: h.Key, Version: h.Version})
			if i >= 0 && (first[i] == nil || change.until() < first[i].until()) {
				first[i] = change
			}
		}
	})
	for _, change := range first {
		if change != nil {
			change.kind = withdrawn
		}
	}
}

// delivered reports whether a client has got a grant with new holds of this version through this server. After a failover, Redis may have
// the grant without its claim.
func (c *changes) delivered(version string) (found bool) {
	n, _ := strconv.ParseUint(version, 10, 64)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.each(func(change *change) {
		found = found || n > 0 && change.hold.Version == n && change.kind.grants()
	})
	return found
}

func (c *change) token() holdfast.Token {
	return holdfast.Token{Key: c.hold.Key, Version: c.hold.Version}
}

func (c *change) until() int64 { return c.answered + c.hold.Exp.Microseconds() }

func (c *changes) each(do func(*change)) {
	for _, all := range [][]change{c.older, c.before, c.latest} {
		for i := range all {
			do(&all[i])
		}
	}
}

// note adds changes by a script that was sent at `sent`, and was answered just now. It returns false if Redis may have lost them in a
// failover, and it is too late to repeat them with the others.
func (s *Store) note(sent time.Time, all ...change) bool {
	return s.changes.add(s.micros(sent), s.micros(time.Now()), all...)
}

// remember remembers changes by a script that was sent at `sent`, so that they survive the next failover. The answer to the
// script may be from the process of Redis that was in charge before, and too late to be repeated with the others. Then remember
// repeats them now. It returns an error if another owner has got a key.
func (s *Store) remember(sent time.Time, all ...change) error {
	ctx := s.window().ctx
	for i := range all {
		all[i].asked, all[i].answered = cmp.Or(all[i].asked, s.micros(sent)), s.micros(time.Now())
	}
	for !s.note(sent, all...) {
		t, err := s.awaitTerm(context.Background(), ctx)
		if err != nil {
			return holdfast.Unknown(err)
		}
		again := time.Now()
		answer, err := s.runTerm(context.Background(), t.name, "late", all)
		switch {
		case err != nil:
			return holdfast.Unknown(err)
		case answer.lost > 0: // another client may have seen the change
			return holdfast.Unknown(errRestoring)
		case answer.state == "open":
			sent = again
		case !timing.Sleep(ctx, termPause): // this connection leads to another process of Redis
			return holdfast.Unknown(errRestoring)
		}
	}
	return nil
}

// rememberGrant remembers a grant to a request that was first sent to Redis at the time asked. The script that has answered it was sent
// at `sent`. fresh is the version of the new holds, or 0 if there are none; see claim.lua. After an error, no client gets the grant.
func (s *Store) rememberGrant(req *holdfast.LockRequest, tokens []holdfast.Token, fresh int64, asked, sent time.Time) error {
	all := make([]change, len(tokens))
	for i, token := range tokens {
		ask := &req.Keys[i]
		all[i] = change{kind: again, asked: s.micros(asked), hold: holdfast.Hold{
			Key: token.Key, UID: req.UID, Mode: ask.Mode, Limit: ask.Limit, Version: token.Version, Exp: req.Exp, Note: req.Note,
		}}
		if fresh < 0 || token.Version == uint64(fresh) {
			all[i].kind = granted
		}
	}
	err := s.remember(sent, all...)
	if err != nil {
		_, _ = s.giveUp(req.UID, tokens) // it repeats itself if necessary
	}
	return err
}

// changesOf returns a change of this kind for each token.
func changesOf(kind changeKind, uid string, tokens []holdfast.Token, exp time.Duration, note string) []change {
	all := make([]change, len(tokens))
	for i, token := range tokens {
		all[i] = change{kind: kind, hold: holdfast.Hold{Key: token.Key, UID: uid, Version: token.Version, Exp: exp, Note: note}}
	}
	return all
}

// rememberEnds remembers holds that this server has ended. It returns false if Redis may have lost that.
func (s *Store) rememberEnds(sent time.Time, holds []history.Ended) bool {
	var all []change
	for i := range holds {
		h := &holds[i]
		all = append(all, changesOf(ended, h.UID, []holdfast.Token{{Key: h.Key, Version: h.Version}}, 0, "")...)
	}
	return s.note(sent, all...)
}

// rememberRelease remembers that the holds of an unlock have ended, also those that had expired before. It repeats the unlock if
// Redis may have lost it in a failover.
func (s *Store) rememberRelease(sent time.Time, req holdfast.UnlockRequest) error {
	req.Returned = nil
	for !s.note(sent, changesOf(ended, req.UID, req.Tokens, 0, "")...) {
		sent = time.Now()
		if _, err := s.runUnlock(req); err != nil {
			return err
		}
	}
	return nil
}

// rememberRevocation is rememberEnds for a revocation: Redis decides which holds end.
func (s *Store) rememberRevocation(sent time.Time, args []string) bool {
	return s.note(sent, changeOfRevocation(args))
}

func changeOfRevocation(args []string) change { return change{kind: revoked, revocation: &args} }

// forgetFlushed forgets the grants whose keys are free. FLUSHALL ends holds without telling any
// server, and a later failover must not bring them back.
func (s *Store) forgetFlushed(ctx context.Context) error {
	began := s.micros(time.Now())
	free := map[string]bool{}
	for keys := range slices.Chunk(s.changes.grantedKeys(), 10*repeatBatch) {
		answer, err := s.run(ctx, s.scripts.free, keys...)
		if err != nil {
			return err
		}
		for f := (fields{answer}); len(f.rest) > 0; {
			free[f.text()] = true
		}
	}
	s.changes.forgetGrants(free, began)
	return nil
}
