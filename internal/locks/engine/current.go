package engine

import (
	"cmp"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// currentState gives a history request a consistent view of the current holds and queued requests.
// Its methods may yield more than the request selects, so the caller must still filter.
//
// Most reads use a snapshot of the table, because reading a snapshot does not need the engine's
// mutex. However, a snapshot cannot look up holds by owner, or queued requests by key. The results
// of these two lookups are therefore copied from the live table when the snapshot is taken. If a
// lookup has more than stateBatch results, currentState scans the snapshot instead.
type currentState struct {
	req      holdfast.HistoryRequest
	visible  storeapi.Scope
	snapshot *table.Snapshot

	owned       []table.HistoryRecord // the holds of req.UID
	ownedCopied bool

	waiting       []table.Waiting // the requests for the selected keys, in queue order
	waitingCopied bool
}

func (e *Engine) currentState(req holdfast.HistoryRequest, visible storeapi.Scope) *currentState {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := &currentState{req: req, visible: visible, snapshot: e.table.Snapshot()}
	if req.UID != "" && req.Key == "" {
		p.owned, p.ownedCopied = e.table.HeldBy(req.UID, stateBatch)
	}
	p.waiting, p.waitingCopied = p.copyWaiting(e.table)
	return p
}

// copyWaiting returns the requests that wait for the selected keys, in queue order. It returns
// false if their queues have more than stateBatch entries.
func (p *currentState) copyWaiting(t *table.Table) ([]table.Waiting, bool) {
	var positions []uint64
	fits := true
	keyOf := func(key string) string { return key }
	scan(p, t.QueuedKeysFrom, keyOf, func(key string) bool {
		fits = len(positions)+t.QueueLength(key) <= stateBatch
		if !fits {
			return false
		}
		t.EachWaiterFor(key, func(w table.Waiter) bool {
			positions = append(positions, w.Position)
			return true
		})
		return true
	})
	if !fits {
		return nil, false
	}
	slices.Sort(positions)
	var waiting []table.Waiting
	for _, position := range slices.Compact(positions) {
		waiting = append(waiting, t.WaitingAt(position))
	}
	return waiting, true
}

func (p *currentState) eachWaiting(yield func(*table.Waiting) bool) {
	if !p.waitingCopied {
		p.snapshot.EachWaiting(yield)
		return
	}
	for i := range p.waiting {
		if !yield(&p.waiting[i]) {
			return
		}
	}
}

func (p *currentState) eachHeld(yield func(*table.HistoryRecord)) {
	if p.ownedCopied {
		for i := range p.owned {
			yield(&p.owned[i])
		}
		return
	}
	keyOf := func(h *table.HistoryRecord) string { return h.Key }
	scan(p, p.snapshot.EachHeld, keyOf, func(h *table.HistoryRecord) bool {
		yield(h)
		return true
	})
}

// scan yields the items whose keys match the history request, in key order, until yield returns
// false. The ascend function supplies the items. It must produce them in key order, starting at the
// key that scan passes to it.
//
// The client may lack permission for some key prefixes. scan jumps past each such prefix instead of
// reading every item under it.
func scan[T any](p *currentState, ascend func(from string, yield func(T) bool), keyOf func(T) string, yield func(T) bool) {
	stopped := false
	for cursor := p.visible.Cursor(cmp.Or(p.req.Key, p.req.Prefix), ""); !cursor.Done() && !stopped; {
		prefix, after := cursor.Range()
		excluded := ""
		// Appending a zero byte gives the smallest string that sorts after the cursor's key.
		ascend(max(prefix, after+"\x00"), func(item T) bool {
			key := keyOf(item)
			if !strings.HasPrefix(key, prefix) || p.req.Key != "" && key != p.req.Key {
				return false
			}
			if !p.visible.Allows(key) {
				excluded = key
				return false
			}
			stopped = !yield(item)
			return !stopped
		})
		cursor.Advance(excluded)
	}
}
