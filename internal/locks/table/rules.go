package table

import "holdfast"

// conflict is a hold or an earlier waiter that blocks a request for a key.
type conflict struct {
	ask   *holdfast.Ask // of the request that is blocked
	hold  *hold         // nil if a waiter blocks it
	entry *queueEntry   // of that waiter
}

func (c *conflict) uid() string {
	if c.hold != nil {
		return c.hold.UID
	}
	return c.entry.waiter.uid
}

// grantable reports whether r can be granted by rules 1 to 4.
func (t *Table) grantable(r *request) bool {
	s := waitSearch{t: t, r: r}
	return t.eachConflict(r, s.waitsForTarget, func(conflict) bool { return false })
}

// nameBlockers adds the conflicts of r to the outcome.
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

// eachConflict yields the conflicts of r until yield returns false: for each key the holders in the order of uid, then the
// waiters with an earlier position, except those for which passOver is true. It returns false if yield did. So if yield always
// returns false, eachConflict reports whether r can be granted.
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

// covered reports whether uid already has a hold that covers ask.
func (t *Table) covered(uid string, ask *holdfast.Ask) bool {
	own := t.holdOf(uid, ask.Key)
	return own != nil && own.Covers(ask.Mode)
}

// conflictingHolders yields the holders that conflict with an ask of uid (rule 2), which must not be covered.
// first is the first hold on the key.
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

// countShared returns the number of shared holds on key. Each request with a limit needs this number, and a key may have many
// thousands of shared holds. So the number is kept until the last of them has ended.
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

// updateShared adds more to the number that countShared keeps for the key of h, if there is one.
func (t *Table) updateShared(h *hold, delta int) {
	if len(t.sharedHolds) == 0 || h.Mode != holdfast.Shared {
		return
	}
	n, kept := t.sharedHolds[h.Key]
	switch n += delta; {
	case !kept:
	case n == 0:
		delete(t.sharedHolds, h.Key)
	default:
		t.sharedHolds[h.Key] = n
	}
}

// conflictingWaiters yields the waiters ahead of r in the queue that conflict with it when they count as
// holders (rule 3).
func (t *Table) conflictingWaiters(r *request, ask *holdfast.Ask, q *queue, passOver func(*waiter) bool, yield func(conflict) bool) bool {
	e := q.first
	if ask.Mode == holdfast.Shared && q.limited == 0 && ask.Limit == 0 {
		e = q.exclusive // the entries before it share the key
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

// sharers counts the owners that share a key ahead of a request: its holders, and the waiters that count as
// holders.
type sharers struct {
	t       *Table
	key     string
	holders int // -1 until they are counted, which only a limit needs
	waiters int
	counted map[string]bool // owners with several queued requests, once they are in waiters
}

// add counts the owner of e, and reports whether e conflicts with a request with the given limit: because the
// request would fill the limit of e, or because e fills the limit of the request.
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
