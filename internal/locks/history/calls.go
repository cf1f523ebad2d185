package history

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Calls remembers the locks that clients have taken and released through this process. It is for a store without a lock table:
// other processes may change the same locks without the knowledge of this one.
type Recorder struct {
	*Memory
	clock func() Timestamp
	began int64 // Moment.Steady

	mu        sync.Mutex
	applied   uint64
	offset    int64 // Moment.Offset when the clock was last set
	steppedAt int64 // when that was, in ms since 1970, by the clock that is ahead: that before or that after
	held      map[holdfast.Released]*heldLock
	scans     uint64 // how often the store was asked for its holds
	sweepAt   int    // the number of held locks at which sweep removes the expired ones
	early     map[holdfast.Released]earlyEnd
	pruneAt   int // the number of early ends at which the old ones are removed
	runs      runCounts
}

// Moment is a time of the clock of a store, in ms. Steady is monotonic. Offset changes when the clock is set.
type Timestamp struct{ Monotonic, Offset int64 }

// Time returns the time in ms since 1970.
func (m Timestamp) Time() int64 { return m.Monotonic + m.Offset }

// heldLock is a hold that was granted through this process, and whose end is not known.
type heldLock struct {
	table.Past        // Since is a Moment.Steady
	expires    int64  // a Moment.Steady; later, if another process has extended it
	lastScan   uint64 // Calls.asked when the store last had it
	missingAt  int64  // a Moment.Steady at which the store did not have it, although no end was reported; otherwise zero
}

type Ended struct {
	holdfast.Released
	Counter uint64      // see [table.Past]
	Hold    *table.Past // what the store knows of a hold that [Calls] does not know; nil if the store was not asked
}

// earlyEnd is the end of a hold that another process has released. This one may have granted it and not know yet: the answer with the
// grant and the message about the end come over two connections.
type earlyEnd struct {
	Ended
	end    holdfast.End
	reason string
	at     int64 // a Moment.Steady
}

const minSweep = 1024

// sweepMargin is how long after the deadline of a hold its end may still be reported, in ms.
const sweepMargin = 5000

// NewCalls returns an empty memory with a limit in bytes, as for [New]. It reads the time from clock.
func NewRecorder(limit int, clock func() Timestamp) *Recorder {
	return &Recorder{
		Memory: New(limit), clock: clock, began: clock().Monotonic,
		held: make(map[holdfast.Released]*heldLock), sweepAt: minSweep,
		early: make(map[holdfast.Released]earlyEnd), pruneAt: minSweep,
	}
}

// setMargin is the least change of Moment.Offset that counts, in ms, since the offset is an estimate.
const minClockStep = 100

// now returns the time. The caller must hold mu.
func (c *Recorder) now() Timestamp {
	now := c.clock()
	if c.applied == 0 { // only now is the clock of the store known
		c.applied = 1
		c.offset = now.Offset
		c.ContinueAfter(1, c.began+now.Offset)
	}
	if set := now.Offset - c.offset; max(set, -set) > minClockStep {
		c.steppedAt = now.Monotonic + max(c.offset, now.Offset)
		c.offset = now.Offset
		if set < 0 {
			c.clockSteppedBack(now.Time())
		}
	}
	return now
}

// add records the holds and requests that a call has ended. The caller must hold mu.
func (c *Recorder) add(now int64, out table.Outcome) {
	c.applied++
	c.forgetMarks(out.Past)
	c.Add(c.applied, now, &out)
}

// Locked records the grant of a request that was sent at the time asked. It was queued at the time queued, or granted at once if that
// is zero.
func (c *Recorder) Locked(req *holdfast.LockRequest, tokens []holdfast.Token, sent, queued time.Time) {
	if !c.Enabled() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	waited := int64(0)
	if !queued.IsZero() {
		waited = time.Since(queued).Milliseconds()
		c.add(now.Time(), table.Outcome{Grants: []table.Grant{{Tokens: tokens, Waited: waited}}})
	}
	for i, token := range tokens {
		id := idOfToken(req.UID, token)
		if h := c.held[id]; h != nil {
			h.extend(now, req.Exp)
			if req.Note != "" {
				h.Note = req.Note
			}
			continue
		}
		// A version is the time of the grant in µs, or more if versions are ahead of the clock.
		began := min(now.Monotonic, int64(token.Version/1000)-now.Offset)
		if now.Monotonic-began > time.Since(sent).Milliseconds()+grantMargin {
			continue // granted through another process; this request has only extended it
		}
		c.held[id] = &heldLock{expires: now.Monotonic + req.Exp.Milliseconds(), lastScan: c.scans, Past: table.Past{Since: began, Waited: waited, Hold: holdfast.Hold{
			Key: token.Key, UID: req.UID, Mode: req.Keys[i].Mode, Limit: req.Keys[i].Limit, Version: token.Version, Exp: req.Exp, Note: req.Note,
		}}}
		c.countGrant(token, began+now.Offset)
		if e, over := c.early[id]; over {
			delete(c.early, id)
			c.ended(now, []Ended{e.Ended}, e.end, e.reason, "")
		}
	}
	if len(c.held) > c.sweepAt {
		c.sweep(now)
	}
}

// grantMargin is how much earlier than its request a grant may seem, in ms, since the two times are from different clocks.
const grantMargin = 100

func idOfToken(uid string, token holdfast.Token) holdfast.Released {
	return holdfast.Released{Key: token.Key, UID: uid, Version: token.Version}
}

func (h *heldLock) extend(now Timestamp, exp time.Duration) {
	h.Exp, h.expires = max(h.Exp, exp), max(h.expires, now.Monotonic+exp.Milliseconds())
}

// past returns the hold with the time of its beginning.
func (h *heldLock) past(now Timestamp) table.Past {
	p := h.Past
	p.Since += now.Offset
	return p
}

// sweep records the end of the holds that have expired, unless another process has extended or released them.
func (c *Recorder) sweep(now Timestamp) {
	for _, h := range c.held {
		if h.expires+sweepMargin < now.Monotonic {
			delete(c.held, idOf(&h.Past))
			p := h.past(now)
			p.End = holdfast.EndUnknown
			end := h.expires
			if h.missingAt > 0 {
				end = min(end, h.missingAt)
			}
			c.add(end+now.Offset, table.Outcome{Past: []table.Past{p}})
		}
	}
	c.sweepAt = max(minSweep, 2*len(c.held))
}

// Sweep must be called before ReadByKey.
func (c *Recorder) Sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweep(c.now())
}

// Ask must be called before the store is asked for its holds. It returns a number for [Calls.Read].
func (c *Recorder) BeginScan() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scans++
	return c.scans
}

// Read adds the matching records to a page, and returns it. asked is zero, or the result of Ask if [Calls.Present] was called since for all
// holds that the page asks for. The store may have lost others with its data, so their end is unknown.
func (c *Recorder) Read(p *Page, scan uint64) holdfast.History {
	c.mu.Lock()
	now := c.now()
	c.sweep(now)
	for _, h := range c.held {
		if h.lastScan < scan && h.missingAt == 0 && p.matches(h.Key, h.UID) {
			h.missingAt = now.Monotonic
		}
		if h.missingAt > 0 {
			past := h.past(now)
			past.End = holdfast.EndUnknown
			p.addEnded(&past, h.missingAt+now.Offset)
		}
	}
	c.mu.Unlock()
	return c.Memory.Read(p)
}

// Knows reports whether all of these holds were granted through this process.
func (c *Recorder) Knows(uid string, tokens []holdfast.Token) bool {
	if !c.Enabled() {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(tokens, func(t holdfast.Token) bool { return c.held[idOfToken(uid, t)] == nil })
}

func (c *Recorder) Extended(uid string, tokens []holdfast.Token, exp time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	for _, token := range tokens {
		if h := c.held[idOfToken(uid, token)]; h != nil {
			h.extend(now, exp)
		}
	}
}

// Changed records a new time to live, which may be shorter, and a new note. Zero values change nothing.
func (c *Recorder) Changed(uid string, token holdfast.Token, exp time.Duration, note string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.held[idOfToken(uid, token)]
	if h == nil {
		return
	}
	if exp > 0 {
		h.Exp, h.expires = exp, c.now().Monotonic+exp.Milliseconds()
	}
	h.Note = cmp.Or(note, h.Note)
}

func (c *Recorder) Ended(ended []Ended, end holdfast.End, reason, by string) {
	if len(ended) == 0 || !c.Enabled() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countEnds(ended, end)
	c.ended(c.now(), ended, end, reason, by)
}

// EndedElsewhere records the end of a hold that another process has released, if this process has granted it.
func (c *Recorder) EndedElsewhere(ended Ended, end holdfast.End, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if c.held[ended.Released] != nil {
		c.ended(now, []Ended{ended}, end, reason, "")
		return
	}
	if len(c.early) >= c.pruneAt {
		maps.DeleteFunc(c.early, func(_ holdfast.Released, e earlyEnd) bool { return e.at+sweepMargin < now.Monotonic })
		c.pruneAt = max(minSweep, 2*len(c.early))
	}
	c.early[ended.Released] = earlyEnd{ended, end, reason, now.Monotonic}
}

// ended is Ended. The caller must hold mu.
func (c *Recorder) ended(now Timestamp, ended []Ended, end holdfast.End, reason, by string) {
	out := table.Outcome{Past: make([]table.Past, 0, len(ended))}
	for i := range ended {
		e := &ended[i]
		p := table.Past{Since: now.Time(), Hold: holdfast.Hold{Key: e.Key, UID: e.UID, Version: e.Version}} // only the end is known
		if e.Hold != nil {
			p = *e.Hold
			p.TwoClocks = p.TwoClocks || p.Since < c.steppedAt
		}
		if h := c.held[e.Released]; h != nil {
			h.Note = cmp.Or(p.Note, h.Note) // the store's note is the latest
			p = h.past(now)
			delete(c.held, idOf(&h.Past))
		}
		p.Counter, p.End, p.Reason, p.By = e.Counter, end, reason, by
		out.Past = append(out.Past, p)
	}
	c.add(now.Time(), out)
}

// GaveUp records a request that has left the queue without a grant.
func (c *Recorder) Abandoned(req *holdfast.LockRequest, queued time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now().Time()
	var out table.Outcome
	for i := range req.Keys {
		ask := &req.Keys[i]
		out.Past = append(out.Past, table.Past{
			Since: now - time.Since(queued).Milliseconds(),
			Hold:  holdfast.Hold{Key: ask.Key, UID: req.UID, Mode: ask.Mode, Limit: ask.Limit, Note: req.Note},
		})
	}
	c.add(now, out)
}

func (c *Recorder) Deadlock(cycle []holdfast.Link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(c.now().Time(), table.Outcome{Status: table.Deadlock, Cycle: cycle})
}

// Present sets when a current hold was granted, and how long its owner waited for it. If the hold was granted through another process,
// Present uses held, the time since the grant by the store. The hold has exp left, perhaps since another process has extended it.
func (c *Recorder) Observe(p *table.Past, held, exp time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if h := c.held[idOf(p)]; h != nil {
		h.extend(now, exp)
		h.lastScan, h.missingAt = c.scans, 0
		p.Since, p.Waited = h.Since+now.Offset, h.Waited
		return
	}
	p.Since = now.Time() - held.Milliseconds()
	granted := int64(p.Version / 1000)
	if granted <= now.Time() {
		p.Since = max(p.Since, granted) // held includes the shared hold from before an upgrade
	}
	p.TwoClocks = granted > now.Time() || p.Since < c.steppedAt
}
