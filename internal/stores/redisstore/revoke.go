package redisstore

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Revoke implements [storeapi.Store]. Only the server that has answered the grant can revoke it.
func (s *Store) Revoke(_ context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	s.changes.withdraw(uid, tokens)
	return s.giveUp(uid, tokens)
}

// ofNewHolds returns the part of a revocation to repeat when a Redis with this version counter has taken over, or nil. That is the
// part for new holds. Redis may lack the answers with other holds, and then must not count them as lost.
func ofNewHolds(args []string, counter uint64) []string {
	fresh, _ := strconv.ParseUint(args[3], 10, 64)
	if fresh == 0 || fresh > counter {
		return nil
	}
	versions := strings.Fields(args[2])
	for i := range versions {
		if versions[i] != args[3] {
			versions[i] = "0"
		}
	}
	args = slices.Clone(args)
	args[2] = strings.Join(versions, " ")
	return args
}

// giveUp ends the holds that a grant to a client has created, unless other answers deliver them.
func (s *Store) giveUp(uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	known := s.answered.giveUp(uid, tokens)
	switch {
	case known.uncounted:
		return storeapi.RevokeUnknown, nil
	case known.spare > 0:
		return storeapi.StillHeld, nil
	case known.upgrade != nil:
		return s.revoke(known.upgrade)
	}
	asks := holdfast.LockRequest{Keys: make([]holdfast.Ask, len(tokens))}
	versions := make([]string, len(tokens))
	newest := uint64(0)
	for i, token := range tokens {
		asks.Keys[i].Key = token.Key
		versions[i] = strconv.FormatUint(token.Version, 10)
		newest = max(newest, token.Version)
	}
	// New holds, if there are any, have the newest version. Redis knows which holds were asked for again or extended since, and
	// so also which holds the owner had before.
	return s.revoke([]string{uid, encodeAsks(asks), strings.Join(versions, " "), strconv.FormatUint(newest, 10)})
}

// answeredGrants has the data that giveUp needs in addition to the tokens. Only a few grants have such data.
//
// Redis counts the answers with a hold. But if several clients wait for the same queue position at this server, they all get the
// grant that the server has claimed once. Such clients are spare: only the last of them withdraws an answer in Redis. It does not
// matter which client that is, or whether the owner got the same tokens by another answer, since all answers are equal.
type answeredGrants struct {
	mu     sync.Mutex
	grants map[string]answeredGrant // by tokensOf
	pruned time.Time
}

type answeredGrant struct {
	spare     int      // the number of clients that have the grant, minus the number of answers that Redis counts
	uncounted bool     // Redis does not know the number of answers that deliver the grant
	upgrade   []string // arguments of revoke.lua for a grant that has upgraded a hold, or nil
	at        time.Time
}

// answeredFor is how long answeredGrants keeps a grant. A request cannot be withdrawn after that time.
const answeredFor = 5 * time.Minute

// tokensOf returns a string that identifies a grant.
func tokensOf(uid string, tokens []holdfast.Token) string {
	return strings.Join(appendTokens([]string{uid}, tokens), "\x00")
}

// add adds the data of a grant.
func (a *answeredGrants) add(uid string, tokens []holdfast.Token, known answeredGrant) {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	id := tokensOf(uid, tokens)
	before := a.grants[id]
	known.spare += before.spare
	known.uncounted = known.uncounted || before.uncounted
	if known.upgrade == nil {
		known.upgrade = before.upgrade
	}
	known.at = now
	a.grants[id] = known
	if now.Sub(a.pruned) < answeredFor {
		return
	}
	a.pruned = now
	for id, grant := range a.grants {
		if now.Sub(grant.at) > answeredFor {
			delete(a.grants, id)
		}
	}
}

// giveUp returns the data of a grant that a client gives up. If there are spare clients, the client counts as one of them.
func (a *answeredGrants) giveUp(uid string, tokens []holdfast.Token) answeredGrant {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.grants) == 0 {
		return answeredGrant{}
	}
	id := tokensOf(uid, tokens)
	known := a.grants[id]
	if known.spare > 0 {
		less := known
		less.spare--
		a.grants[id] = less
	}
	return known
}
