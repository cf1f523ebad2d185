package table

import "holdfast"

// Past is a hold that has ended, or a request that has left the queue of a key without a grant. Such a request has neither
// a version nor an End.
type Past struct {
	holdfast.Hold
	Since  int64 // when the hold was granted, or the request queued, as in Command.Time; zero if it is not known
	Waited int64 // the time in the queue before the grant, in ms
	End    holdfast.End
	// Counter was the version counter when the hold ended; zero if it is not known. Later grants have higher versions.
	Counter uint64
	// TwoClocks means that Since and the end were read from the clocks of two processes: the leader has changed, or was
	// restarted. It is also set if Since is not known.
	TwoClocks bool
	Reason    string // EndForced
	By        string // EndForced
}

// remember adds a hold that ends to Outcome.Past.
func (t *Table) recordHold(h *hold, end holdfast.End, reason string) {
	p := t.clock.past(h, t.version)
	p.End, p.Reason = end, reason
	t.out.Past = append(t.out.Past, p)
}

// rememberRequest adds a request that leaves the queue to Outcome.Past.
func (t *Table) recordRequest(r *request, ask *holdfast.Ask) {
	t.out.Past = append(t.out.Past, Past{
		Hold:  holdfast.Hold{Key: ask.Key, UID: r.uid, Mode: ask.Mode, Limit: ask.Limit, Note: r.note},
		Since: t.clock.wall(r.since),
	})
}

func endOf(event holdfast.EventType) holdfast.End {
	switch event {
	case holdfast.EventExpired:
		return holdfast.EndExpired
	case holdfast.EventForced:
		return holdfast.EndForced
	}
	return holdfast.EndUnlocked
}

// waited returns how long r has been in the queue, in ms. The clocks of two leaders may differ, so the difference of the times
// may be negative.
func (r *request) waited(now int64) int64 {
	if r.since == 0 {
		return 0
	}
	return max(0, now-r.since)
}

// EachHeldOn yields the current holds on key.
func (t *Table) EachHeldOn(key string, yield func(*Past)) {
	for h := range t.holdsOn(key) {
		p := t.clock.past(h, t.version)
		yield(&p)
	}
}

// HeldBy returns the current holds of uid, ordered by key. It returns false if there are more than
// limit.
func (t *Table) HeldBy(uid string, limit int) ([]Past, bool) {
	var held []Past
	t.holds.eachOf(uid, "", func(h *hold) bool {
		held = append(held, t.clock.past(h, t.version))
		return len(held) <= limit
	})
	if len(held) > limit {
		return nil, false
	}
	return held, true
}

// Waiting is a queued request.
type Waiting struct {
	Since int64 // when it was queued, as in Command.Time; zero if it is not known
	Asks  []holdfast.Ask
	UID   string
	Note  string
}

// WaitingAt returns the request at a queue position, which must be queued.
func (t *Table) WaitingAt(position uint64) Waiting {
	return t.clock.waiting(t.waiterAt(position).request)
}

// waiting returns the record of a queued request.
func (c *clock) waiting(r *request) Waiting {
	return Waiting{Since: c.wall(r.since), Asks: r.asks, UID: r.uid, Note: r.note}
}

// Time returns the time of the last command, as in Command.Time; zero if it is not known.
func (t *Table) Time() int64 { return t.clock.wall(t.clock.now) }
