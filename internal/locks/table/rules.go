package table

import "holdfast"

// conflict is a hold or an earlier waiter that blocks one key of a request.
type conflict struct {
	ask   *holdfast.Ask // the requested key that is blocked, with its mode and limit
	hold  *hold         // the hold that blocks the key; nil if a waiter blocks it
	entry *queueEntry   // the queue entry of the waiter that blocks the key; nil if a hold blocks it
}

func (c *conflict) uid() string {
	if c.hold != nil {
		return c.hold.UID
	}
	return c.entry.waiter.uid
}

// grantable reports whether rules 1 to 4 allow r to be granted now.
func (t *Table) grantable(r *request) bool {
	s := waitSearch{t: t, r: r}
	return t.eachConflict(r, s.waitsForTarget, func(conflict) bool { return false })
}

// addBlockers adds the conflicts of r to Outcome.Blockers, up to holdfast.MaxBlockers.
func (t *Table) addBlockers(r *request) {
	s := waitSearch{t: t, r: r}
	t.eachConflict(r, s.waitsForTarget, func(c conflict) bool {
		b := holdfast.Blocker{Key: c.ask.Key, UID: c.uid()}
		if c.hold != nil {
			b.Version, b.Mode, b.Note = c.hold.Version, c.hold.Mode, c.hold.Note
		} else {
			b.Mode, b.Note, b.Waiting = c.entry.ask.Mode, c.entry.waiter.note, true
		}
		t.out.Blockers = append(t.out.Blockers, b)
		return len(t.out.Blockers) < holdfast.MaxBlockers
	})
}

// eachConflict yields the conflicts of r, key by key. For each key it yields the holders, ordered
// by uid, and then the earlier waiters. It skips the waiters for which passOver returns true.
//
// If yield returns false, eachConflict stops and returns false. To test whether r is free of
// conflicts, pass a yield function that always returns false.
func (t *Table) eachConflict(r *request, passOver func(*waiter) bool, yield func(conflict) bool) bool {
	for i := range r.asks {
		ask := &r.asks[i]
		first := t.firstHold(ask.Key)
		if first != nil {
			if t.covered(r.uid, ask) {
				continue
			}
			if !t.conflictingHolders(r.uid, ask, first, yield) {
				return false
			}
		}
		if t.queues.Len() == 0 {
			continue
		}
		if q, ok := t.queues.Get(ask.Key); ok && !t.conflictingWaiters(r, ask, q, passOver, yield) {
			return false
		}
	}
	return true
}

// covered reports whether uid already has a hold that satisfies ask.
func (t *Table) covered(uid string, ask *holdfast.Ask) bool {
	own := t.holdOf(uid, ask.Key)
	return own != nil && own.Covers(ask.Mode)
}

// conflictingHolders yields the holders of ask.Key that conflict with uid's request for that key
// (rule 2). The caller must pass the result of firstHold for that key as the third argument. It
// must also have checked that none of uid's own holds satisfies ask.
func (t *Table) conflictingHolders(uid string, ask *holdfast.Ask, first *hold, yield func(conflict) bool) bool {
	if ask.Mode == holdfast.Shared && first.Mode == holdfast.Shared &&
		(ask.Limit == 0 || t.countShared(ask.Key) < ask.Limit) {
		return true
	}
	for h := range t.holdsOn(ask.Key) {
		if h.UID != uid && !yield(conflict{ask: ask, hold: h}) {
			return false
		}
	}
	return true
}

// countShared returns the number of shared holds on key. Every request with a limit needs this
// number, and a key may have thousands of holds. The count is therefore cached in t.sharedHolds
// until the key's last shared hold ends.
func (t *Table) countShared(key string) int {
	n, kept := t.sharedHolds[key]
	if kept {
		return n
	}
	for h := range t.holdsOn(key) {
		if h.Mode == holdfast.Shared {
			n++
		}
	}
	if n > 1 {
		t.sharedHolds[key] = n
	}
	return n
}

// updateShared adjusts the cached count of shared holds on h's key by delta, if h is shared and the
// count is cached.
func (t *Table) updateShared(h *hold, delta int) {
	if len(t.sharedHolds) == 0 || h.Mode != holdfast.Shared {
		return
	}
	n, kept := t.sharedHolds[h.Key]
	n += delta
	switch {
	case !kept:
	case n == 0:
		delete(t.sharedHolds, h.Key)
	default:
		t.sharedHolds[h.Key] = n
	}
}

// conflictingWaiters yields the earlier waiters in q that block r's request for one key. Under rule
// 3, a waiter ahead of r is treated as if it already held the key.
func (t *Table) conflictingWaiters(r *request, ask *holdfast.Ask, q *queue, passOver func(*waiter) bool, yield func(conflict) bool) bool {
	e := q.first
	if ask.Mode == holdfast.Shared && q.limited == 0 && ask.Limit == 0 {
		// Start at the first exclusive entry. All entries ahead of it are shared and have no limit,
		// so they cannot conflict with this shared request.
		e = q.exclusive
	}
	ahead := sharers{t: t, key: ask.Key, holders: -1}
	for ; e != nil && e.waiter.position < r.position; e = e.next {
		v := e.waiter
		if v.uid == r.uid || t.covered(v.uid, e.ask) || passOver != nil && passOver(v) {
			continue
		}
		conflicts := ask.Mode == holdfast.Exclusive || e.ask.Mode == holdfast.Exclusive
		if !conflicts {
			conflicts = ahead.add(e, ask.Limit)
		}
		if conflicts && !yield(conflict{ask: ask, entry: e}) {
			return false
		}
	}
	return true
}

// sharers is a counter for checking a shared request against limits. It counts the owners that
// would share the key by the time that the request is granted. These are the current holders and
// the waiters ahead of the request.
type sharers struct {
	t   *Table
	key string
	// holders is the number of shared holds on the key. It is computed only when a limit has to be
	// checked, and is -1 until then.
	holders int
	waiters int
	counted map[string]bool // prevents counting an owner twice if it has several queued requests
}

// add counts the owner of e, a shared waiter that is ahead of the shared request being checked. The
// limit argument is the limit of the request being checked, or zero if it has none.
//
// It reports whether e blocks the request, which is true in two cases:
//   - Granting the request first would leave no slot for e under e's limit.
//   - Granting e first would leave no slot for the request under the request's limit.
func (c *sharers) add(e *queueEntry, limit int) bool {
	if c.holders < 0 && (e.ask.Limit > 0 || limit > 0) {
		c.holders = c.t.countShared(c.key)
	}
	counted := 0
	if len(c.t.waitersOf(e.waiter.uid)) > 1 {
		if c.counted[e.waiter.uid] {
			counted = 1
		} else if c.counted == nil {
			c.counted = map[string]bool{e.waiter.uid: true}
		} else {
			c.counted[e.waiter.uid] = true
		}
	}
	others := c.holders + c.waiters - counted
	c.waiters += 1 - counted
	return e.ask.Limit > 0 && others+1 >= e.ask.Limit ||
		limit > 0 && c.holders+c.waiters >= limit
}
