package history

import (
	"cmp"
	"slices"
	"time"

	"holdfast"
)

// waits aggregates the time that requests spent in queues, by key prefix and by the hour in which
// the wait ended.
type waits struct {
	since int64 // when recording started, in Unix ms
	hours [hours]hour
}

const (
	hours      = 25 // the current hour, and the 24 before it
	hourMillis = int64(time.Hour / time.Millisecond)
	// hourPrefixes is the maximum number of prefixes per hour. When there are more, those with the
	// longest total wait are kept.
	hourPrefixes = 256
)

type hour struct {
	number   int64 // hours since the Unix epoch
	prefixes map[string]*total
}

// total aggregates a set of waits. Durations are in milliseconds.
type total struct {
	n       int
	waited  int64
	longest int64
}

// add adds more to t. The sum stops at maxMillis, which is 139 years, because a much larger sum
// would fit neither the history file nor a time.Duration.
func (t *total) add(more total) {
	t.n += more.n
	t.waited = min(t.waited+more.waited, maxMillis)
	t.longest = max(t.longest, more.longest)
}

// waitPrefix returns the prefix under which waits for key are counted. A key without a prefix is
// counted under its full name.
func waitPrefix(key string) string { return cmp.Or(Prefix(key), key) }

// add counts a wait that ended at the given time. A negative duration counts as zero; it can occur
// if the wall clock was stepped back.
func (w *waits) add(key string, now, waited int64) {
	waited = max(0, waited)
	number := max(0, now) / hourMillis
	h := &w.hours[number%hours]
	if h.number != number || h.prefixes == nil {
		*h = hour{number: number, prefixes: make(map[string]*total)}
	}
	one := total{1, waited, waited}
	prefix := waitPrefix(key)
	if t, ok := h.prefixes[prefix]; ok {
		t.add(one)
		return
	}
	if len(h.prefixes) >= hourPrefixes && !h.dropShorter(waited) {
		return
	}
	h.prefixes[prefix] = &one
}

// dropShorter tries to make room for a new prefix when the hour already has the maximum number of
// prefixes. The argument is the wait time of the new prefix. dropShorter removes the prefix with
// the shortest total wait, but only if that total is less than the argument. It reports whether it
// removed a prefix.
func (h *hour) dropShorter(waited int64) bool {
	shortest := ""
	for prefix, t := range h.prefixes {
		if t.waited < waited {
			shortest, waited = prefix, t.waited
		}
	}
	delete(h.prefixes, shortest)
	return shortest != ""
}

// Contention builds a report of waits by prefix. The caller first adds the requests that are still
// waiting, and then passes it to [Memory.ReadContention].
type Contention struct {
	from    int64
	visible func(prefix string) bool
	totals  map[string]*total
}

// NewContention returns an empty report of the waits that ended at or after the given time. That
// time is rounded down to the hour. The given function selects the prefixes that the report may
// include. If it is nil, the report may include all prefixes.
func NewContention(from time.Time, visible func(prefix string) bool) *Contention {
	return &Contention{from: from.UnixMilli(), visible: visible, totals: make(map[string]*total)}
}

// AddCurrent adds a request that is still waiting for key.
func (c *Contention) AddCurrent(key string, waited time.Duration) {
	c.add(waitPrefix(key), total{1, waited.Milliseconds(), waited.Milliseconds()})
}

func (c *Contention) add(prefix string, some total) {
	t, ok := c.totals[prefix]
	if !ok {
		t = new(total)
		c.totals[prefix] = t
	}
	t.add(some)
}

// ReadContention adds the recorded waits to c and returns up to limit prefixes, longest total wait
// first.
func (m *Memory) ReadContention(c *Contention, now time.Time, limit int) holdfast.Contention {
	m.mu.Lock()
	first := max(now.UnixMilli()/hourMillis-hours+1, c.from/hourMillis)
	since := max(cmp.Or(m.waits.since, m.created), first*hourMillis)
	for i := range m.waits.hours {
		if h := &m.waits.hours[i]; h.number >= first {
			for prefix, t := range h.prefixes {
				c.add(prefix, *t)
			}
		}
	}
	m.mu.Unlock()
	result := holdfast.Contention{Since: timeOf(since), Prefixes: []holdfast.PrefixWaits{}}
	for prefix, t := range c.totals {
		if c.visible == nil || c.visible(prefix) {
			result.Prefixes = append(result.Prefixes, holdfast.PrefixWaits{
				Prefix: prefix, Waits: t.n, Waited: time.Duration(t.waited) * time.Millisecond, Longest: time.Duration(t.longest) * time.Millisecond,
			})
		}
	}
	slices.SortFunc(result.Prefixes, func(a, b holdfast.PrefixWaits) int {
		return cmp.Or(cmp.Compare(b.Waited, a.Waited), cmp.Compare(a.Prefix, b.Prefix))
	})
	if limit > 0 && len(result.Prefixes) > limit {
		result.Prefixes = result.Prefixes[:limit]
	}
	return result
}
