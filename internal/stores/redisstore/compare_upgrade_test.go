package redisstore

import (
	"holdfast"
	"holdfast/internal/locks/table"
)

// comparedHold tracks state that the scripts keep but the table does not: whether the owner of an
// upgraded hold has released the shared hold that preceded it. The other stores keep that state in
// the lease clock.
type comparedHold struct {
	version  uint64        // of the table
	extended bool          // or asked for again
	restored bool          // after a revoked upgrade
	before   *comparedHold // the shared hold from before an upgrade

	// The highest versions below that of an upgrade that were unlocked, and whose grants were undelivered.
	unlocked, undelivered uint64
}

// sharedGivenUp reports whether the owner of an upgraded hold has given up the shared hold from before the upgrade.
func (h *comparedHold) sharedGivenUp() bool {
	return h.before != nil && (h.unlocked == h.before.version || h.undelivered == h.before.version && !h.before.extended)
}

// follow records an event of the table about a hold.
func (p *pair) follow(cmd *table.Command, e *holdfast.Event) {
	name := [2]string{e.Key, e.UID}
	h := p.holds[name]
	switch e.Type {
	case holdfast.EventGranted:
		if h == nil || e.Version > h.version {
			p.holds[name] = &comparedHold{version: e.Version, before: h}
			return
		}
		h.before.restored = true
		h.before.extended = h.before.extended || !restores(cmd, e)
		p.holds[name] = h.before
	case holdfast.EventExtended:
		h.extended = true
	case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventForced:
		delete(p.holds, name)
	}
}

// giveUp records tokens that uid has unlocked, or whose grant was undelivered.
func (p *pair) giveUp(uid string, tokens []holdfast.Token, undelivered bool) {
	for _, token := range tokens {
		h := p.holds[[2]string{token.Key, uid}]
		switch {
		case h == nil || token.Version >= h.version:
		case undelivered:
			h.undelivered = max(h.undelivered, token.Version)
		default:
			h.unlocked = max(h.unlocked, token.Version)
		}
	}
}

// revocationOf returns the command for the table that revokes the undelivered grant of a waiter. ok is false if a single command
// cannot do that: one upgrade leaves a shared hold, and another one does not.
func (p *pair) revocationOf(w *comparedWaiter) (cmd table.Command, ok bool) {
	cmd = table.Command{Op: table.Revoke, UID: w.grant.UID, Tokens: w.fresh, AsOf: w.seen}
	var tokens []holdfast.Token
	var restores, ends, restored bool // ends: an upgrade, without restoring the shared hold
	for _, token := range w.fresh {
		h := p.holds[[2]string{token.Key, cmd.UID}]
		if h == nil || h.version != token.Version || h.extended {
			continue
		}
		tokens = append(tokens, token)
		restored = restored || h.restored
		if h.sharedGivenUp() {
			ends = true
		} else if h.before != nil {
			restores = true
		}
	}
	if restored { // for the table, that is a later request of the owner
		cmd.Tokens, cmd.AsOf = tokens, p.table.Applied()
	}
	if ends {
		cmd = table.Command{Op: table.Unlock, UID: cmd.UID, Tokens: tokens}
	}
	return cmd, !ends || !restores
}
