package engine

import (
	"cmp"
	"math"

	"holdfast"
)

func (e *Engine) anyHeld(keys []string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.AnyHeld(keys)
}

func (e *Engine) tokensOf(uid, after string) []holdfast.Token {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.TokensOf(uid, after, holdBatch)
}

func (e *Engine) size() holdfast.Count {
	e.mu.Lock()
	defer e.mu.Unlock()
	return holdfast.Count{Holds: e.table.Holds(), Waiters: e.table.Waiters()}
}

func (e *Engine) list(req holdfast.ListRequest) holdfast.Page {
	return e.listInBatches(req, e.withLock)
}

// listInBatches builds a page of a listing, copying one batch per call of withLock. A page that
// fits in a single batch is a consistent view of one moment.
func (e *Engine) listInBatches(req holdfast.ListRequest, withLock func(read func())) (page holdfast.Page) {
	req.Waiters = cmp.Or(req.Waiters, math.MaxInt)
	for more := true; more; {
		var largeKey string
		withLock(func() { largeKey, more = e.addToPage(&page, &req) })
		if largeKey == "" {
			continue
		}
		if lock := e.getLarge(largeKey, req.Waiters, withLock); len(lock.Holders)+len(lock.Waiters) > 0 {
			page.Locks = append(page.Locks, lock)
		}
		req.After = largeKey
	}
	return page
}

// addToPage appends keys to the page, and advances req.After to the last key added. One call adds
// at most stateBatch holders and waiters. The second result is true if the page is still
// incomplete.
//
// If the next key alone has more than stateBatch holders and waiters, addToPage returns it as
// largeKey, and the caller must read it with getLarge.
func (e *Engine) addToPage(page *holdfast.Page, req *holdfast.ListRequest) (largeKey string, more bool) {
	budget := stateBatch
	e.table.EachKey(req.Prefix, req.UID, req.After, req.Waited, func(key string) bool {
		if len(page.Locks) == req.Limit {
			page.Next = page.Locks[req.Limit-1].Key
			return false
		}
		lock, fits := e.state(key, req.Waiters, budget)
		if !fits {
			more = true
			if budget == stateBatch {
				largeKey = key
			}
			return false
		}
		budget -= len(lock.Holders) + len(lock.Waiters)
		page.Locks = append(page.Locks, lock)
		req.After = key
		return true
	})
	return largeKey, more
}
