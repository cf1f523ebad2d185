package engine

import (
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// shortenTolerance is the difference up to which a shorter time to live is not written to the table. Programs that compute
// the time from a clock send a slightly different one with each extension, which should not cause a write to the log.
const shortenTolerance = 100 * time.Millisecond

// OnlyExtends reports whether a command would not change the table: it requests or extends only holds that
// exist, and for no longer than their present exp. Such a command can stay off the log; see ExtendLocally. For a
// Lock command the answer is also false while the mutex is locked, since writing to the log then takes less time
// than waiting for the mutex.
func (e *Engine) OnlyExtends(cmd *table.Command) bool {
	switch cmd.Op {
	case table.Lock:
		if !e.mu.TryLock() {
			return false
		}
	case table.Extend, table.Transact:
		e.mu.Lock()
	default:
		return false
	}
	defer e.mu.Unlock()
	return e.onlyExtended(cmd) != nil
}

// HoldsAll reports whether the owner of a Lock command holds all its keys already, so that the command grants nothing new.
func (e *Engine) HoldsAll(cmd *table.Command) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.OnlyExtended(&table.Command{Op: table.Lock, UID: cmd.UID, Keys: cmd.Keys}) != nil
}

// ExtendLocally carries out a command in the lease clock alone, after OnlyExtends was true for it. It returns
// false if the command would change the table by now. Then the command must go through the log.
func (e *Engine) ExtendLocally(cmd *table.Command) (Result, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	holds := e.onlyExtended(cmd)
	if holds == nil {
		return Result{}, false
	}
	r := Result{Status: table.Done}
	if cmd.Op == table.Lock {
		r.Status = table.Granted
	}
	events := make([]holdfast.Event, len(holds))
	for i, h := range holds {
		r.Tokens = append(r.Tokens, holdfast.Token{Key: h.Key, Version: h.Version})
		events[i] = holdfast.Event{
			Type: holdfast.EventExtended, Key: h.Key, UID: h.UID, Mode: h.Mode, Limit: h.Limit,
			Version: h.Version, Exp: h.Exp, Note: h.Note,
		}
	}
	now := time.Now()
	e.clock.Apply(now, events) // deadlines only become later, so RunClock need not wake earlier
	e.feed.Publish(events)
	e.counts.Extensions.Add(uint64(len(events)))
	if cmd.Op == table.Transact {
		e.recordChanges(cmd)
		e.wakeEarlier()
		return Result{Status: table.Done}, true
	}
	r.Exp = untilExpiry(now, e.deliver(cmd.UID, r.Tokens))
	return r, true
}

// onlyExtended returns the holds that a command extends, with their new time to live, if it does nothing else. Otherwise, or if a
// command that ends one of these holds may be in flight, it returns nil: then the order of both commands in the log decides.
func (e *Engine) onlyExtended(cmd *table.Command) []holdfast.Hold {
	if e.clock == nil {
		return nil
	}
	var holds []holdfast.Hold
	if cmd.Op == table.Transact {
		holds = e.onlyRenewed(cmd.Changes)
	} else {
		holds = e.table.OnlyExtended(cmd)
		for i := range holds {
			holds[i].Exp = cmd.Exp
		}
	}
	if slices.ContainsFunc(holds, func(h holdfast.Hold) bool {
		return e.clock.EndPending(h.Key, h.UID) || e.ReleaseInFlight != nil && e.ReleaseInFlight(h.UID, h.Key)
	}) {
		return nil
	}
	return holds
}

// onlyRenewed is onlyExtended for the changes of a Transact command.
func (e *Engine) onlyRenewed(changes []table.Change) (holds []holdfast.Hold) {
	for i := range changes {
		c := &changes[i]
		h := e.table.OnlyExtended(&table.Command{Op: table.Extend, UID: c.UID, Tokens: []holdfast.Token{c.Token}, Exp: c.Exp})
		if c.Release || c.NewNote != "" || c.Exp == 0 || len(h) == 0 || h[0].Note != c.Note || c.Exp+shortenTolerance < h[0].Exp {
			return nil
		}
		h[0].Exp = c.Exp
		holds = append(holds, h[0])
	}
	return holds
}
