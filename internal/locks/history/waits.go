package history

import (
	"cmp"
	"slices"
	"time"

	"holdfast"
)

// waits has the times that requests have spent in queues, by prefix and by the hour in which they ended.
type waits struct {
	since int64 // the beginning of the first known hour, in ms since 1970
	hours [hours]hour
}

const (
	hours        = 25 // the current hour, and the 24 before it
	hourMillis   = int64(time.Hour / time.Millisecond)
	hourPrefixes = 256 // the maximum number of prefixes in an hour: those with the longest total wait
)

type hour struct {
	number   int64 // hours since 1970
	prefixes map[string]*total
}

// total is the sum of some waits, in ms.
type total struct {
	n       int
	waited  int64
	longest int64
}

func (t *total) add(more total) {
	t.n += more.n
	t.waited += more.waited
	t.longest = max(t.longest, more.longest)
}

// waitPrefix returns the prefix under which the waits for a key are counted.
func waitPrefix(key string) string { return cmp.Or(Prefix(key), key) }

// add counts a wait that ended at the time now. waited may be negative, if the wall clock was set back during the wait.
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

// dropShorter drops the prefix with the shortest total wait, if that is shorter than waited.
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

// Contention collects waits by prefix: first those of requests that still wait, which the caller adds, and then those in a
// [Memory].
type Contention struct {
	from    int64
	visible func(prefix string) bool
	totals  map[string]*total
}

// NewContention returns an empty collection. It will have the waits that ended at from or later, for the prefixes for which
// visible returns true; nil means all.
func NewContention(from time.Time, visible func(prefix string) bool) *Contention {
	return &Contention{from: from.UnixMilli(), visible: visible, totals: make(map[string]*total)}
}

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

// ReadContention adds the waits in the memory, and returns up to limit prefixes, the longest total wait first.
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
