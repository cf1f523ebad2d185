package client

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
)

// owners knows the holds whose uid the program has chosen. Those with the same uid have one owner, so the first Unlock
// releases their keys for all. It also knows all holds that outlast their Unlock: see leftHold.
type owners struct {
	retainedCount atomic.Int64 // their number: Lock must stay fast without any

	mu    sync.Mutex
	byUID map[string]*owner
}

// owner is what the client knows of one uid. It is removed when nothing is left of it.
type owner struct {
	pending  []*pendingLock
	unlocks  int // the number of unlocks since the first of the requests in flight
	held     []*Held
	retained []*retainedHold
}

// asking is a request in flight.
type pendingLock struct {
	keys     []holdfast.Ask
	unlocks  int              // of the owner, when the request began
	unlocked []holdfast.Token // tokens of keys whose unlock has started since then
}

// of returns an owner. The caller holds mu.
func (o *owners) of(uid string) *owner {
	known := o.byUID[uid]
	if known == nil {
		known = &owner{}
		o.byUID[uid] = known
	}
	return known
}

// ask notes that a request begins.
func (o *owners) beginLock(uid string, keys []holdfast.Ask) *pendingLock {
	o.mu.Lock()
	defer o.mu.Unlock()
	owner := o.of(uid)
	request := &pendingLock{keys: keys, unlocks: owner.unlocks}
	owner.pending = append(owner.pending, request)
	return request
}

// asked notes that a request has ended.
func (c *Client) endLock(uid string, request *pendingLock) {
	c.owners.mu.Lock()
	defer c.owners.mu.Unlock()
	owner := c.owners.byUID[uid]
	owner.pending = slices.DeleteFunc(owner.pending, func(other *pendingLock) bool { return other == request })
	c.unlockRetained(uid)
}

// asksFor reports whether a request in flight names one of the keys.
func (o *owner) isRequesting(tokens []holdfast.Token) bool {
	return slices.ContainsFunc(o.pending, func(request *pendingLock) bool {
		return slices.ContainsFunc(request.keys, func(ask holdfast.Ask) bool {
			return slices.ContainsFunc(tokens, func(t holdfast.Token) bool { return t.Key == ask.Key })
		})
	})
}

// unlockedDuring reports whether an unlock of one of the granted tokens started while request was
// in flight. request is nil for a uid that no other call uses.
func (o *owners) unlockedDuring(request *pendingLock, granted []holdfast.Token) bool {
	if request == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(granted, func(t holdfast.Token) bool { return slices.Contains(request.unlocked, t) })
}

// add adds a hold that was granted to a request in flight. It reports whether the hold may have ended: another one of this owner
// was unlocked in the meantime.
func (o *owners) add(h *Held, request *pendingLock) (mayHaveEnded bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	owner := o.byUID[h.uid]
	owner.held = append(owner.held, h)
	h.retainFor(owner.takeRetained(h.tokens))
	return owner.unlocks != request.unlocks
}

// take takes tokens from the holds that outlast their Unlock, since they were granted again. It returns for how long they have to
// stay locked. The caller holds owners.mu.
func (o *owner) takeRetained(tokens []holdfast.Token) (retention time.Duration) {
	for _, left := range o.retained {
		others := slices.DeleteFunc(slices.Clone(left.tokens), func(t holdfast.Token) bool { return slices.Contains(tokens, t) })
		if len(others) < len(left.tokens) {
			left.tokens, retention = others, max(retention, left.retention())
		}
	}
	return retention
}

// granted notes that a request of the program itself was granted these tokens.
func (o *owners) granted(uid string, tokens []holdfast.Token) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if owner := o.byUID[uid]; owner != nil {
		owner.takeRetained(tokens)
	}
}

// remaining returns the tokens of a hold that no later one has.
func (o *owners) remaining(left *retainedHold) []holdfast.Token {
	o.mu.Lock()
	defer o.mu.Unlock()
	return left.tokens
}

// remove removes a hold that has ended on this side.
func (o *owners) remove(h *Held) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if owner := o.byUID[h.uid]; owner != nil {
		owner.held = slices.DeleteFunc(owner.held, func(other *Held) bool { return other == h })
		o.removeIfUnused(h.uid)
	}
}

// forget removes an owner of which nothing is left. The caller holds mu.
func (o *owners) removeIfUnused(uid string) {
	if owner := o.byUID[uid]; len(owner.pending)+len(owner.held)+len(owner.retained) == 0 {
		delete(o.byUID, uid)
	}
}

// unlocking returns the holds that end when these tokens are unlocked: those that have one of the keys with the same version,
// or with the one that it had before an upgrade.
func (o *owners) unlocking(uid string, tokens []holdfast.Token) (holds []*Held) {
	o.mu.Lock()
	defer o.mu.Unlock()
	owner := o.byUID[uid]
	if owner == nil {
		return nil
	}
	owner.unlocks++
	for _, request := range owner.pending {
		for _, token := range tokens {
			if slices.ContainsFunc(request.keys, func(ask holdfast.Ask) bool { return ask.Key == token.Key }) {
				request.unlocked = append(request.unlocked, token)
			}
		}
	}
	for _, h := range owner.held {
		if slices.ContainsFunc(tokens, func(t holdfast.Token) bool {
			held := h.Token(t.Key)
			return held.Version != 0 && held.Version <= t.Version
		}) {
			holds = append(holds, h)
		}
	}
	return holds
}
