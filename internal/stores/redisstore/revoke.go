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

// Revoke implements [storeapi.Store]. Only the server that returned a grant can revoke it.
func (s *Store) Revoke(_ context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	s.changes.withdraw(uid, tokens)
	return s.revokeGrant(uid, tokens)
}

// newHoldsOnly adapts a revocation for replay on a new primary. args are the arguments of
// revoke.lua, and counter is the new primary's version counter. The result revokes only the holds
// that the grant created. It is nil if the grant created none, or if the new primary never received
// the grant.
//
// The grant may also have returned holds that the owner already had. Redis counts the responses
// that deliver each hold, and a revocation decrements that count. The new primary may never have
// counted this response, so those holds are left alone.
func newHoldsOnly(args []string, counter uint64) []string {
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

// revokeGrant ends the holds that a grant of tokens created, unless another response delivers them
// too.
func (s *Store) revokeGrant(uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	info := s.grantInfos.withdraw(uid, tokens)
	switch {
	case info.uncounted:
		return storeapi.RevokeUnknown, nil
	case info.spare > 0:
		return storeapi.StillHeld, nil
	case info.upgrade != nil:
		return s.revoke(info.upgrade)
	}
	asks := holdfast.LockRequest{Keys: make([]holdfast.Ask, len(tokens))}
	versions := make([]string, len(tokens))
	newest := uint64(0)
	for i, token := range tokens {
		asks.Keys[i].Key = token.Key
		versions[i] = strconv.FormatUint(token.Version, 10)
		newest = max(newest, token.Version)
	}
	// If the grant created any holds, they have the newest version. Redis tracks which holds have
	// been requested again or renewed, so it can tell which ones the owner already had.
	return s.revoke([]string{uid, encodeAsks(asks), strings.Join(versions, " "), strconv.FormatUint(newest, 10)})
}

// grantInfos stores what revokeGrant needs to know about a grant besides its tokens. Few grants
// need an entry.
//
// Redis counts how many responses deliver each hold. However, when several clients wait for one
// queue position at this server, the server claims the grant once and delivers it to all of them,
// so Redis counts only one response. The additional clients are counted in grantInfo.spare, and
// only the last client to withdraw decrements the count in Redis. All responses are equivalent, so
// it does not matter which client is last, or whether the owner also received the tokens in another
// response.
type grantInfos struct {
	mu     sync.Mutex
	grants map[string]grantInfo // by grantID
	pruned time.Time
}

type grantInfo struct {
	spare     int      // clients that received the grant, minus the responses that Redis counts
	uncounted bool     // Redis does not know how many responses deliver the grant
	upgrade   []string // arguments of revoke.lua if the grant upgraded a hold, otherwise nil
	at        time.Time
}

// grantInfoTTL is how long an entry of grantInfos is kept. A request cannot be withdrawn after that
// time.
const grantInfoTTL = 5 * time.Minute

// grantID returns a map key that identifies a grant.
func grantID(uid string, tokens []holdfast.Token) string {
	return strings.Join(appendTokens([]string{uid}, tokens), "\x00")
}

// add merges info into the entry for a grant, and periodically prunes old entries.
func (a *grantInfos) add(uid string, tokens []holdfast.Token, info grantInfo) {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	id := grantID(uid, tokens)
	before := a.grants[id]
	info.spare += before.spare
	info.uncounted = info.uncounted || before.uncounted
	if info.upgrade == nil {
		info.upgrade = before.upgrade
	}
	info.at = now
	a.grants[id] = info
	if now.Sub(a.pruned) < grantInfoTTL {
		return
	}
	a.pruned = now
	for id, grant := range a.grants {
		if now.Sub(grant.at) > grantInfoTTL {
			delete(a.grants, id)
		}
	}
}

// withdraw returns the entry for a grant that a client withdraws. If its spare count is positive,
// withdraw decrements the stored count; the result has the count from before.
func (a *grantInfos) withdraw(uid string, tokens []holdfast.Token) grantInfo {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.grants) == 0 {
		return grantInfo{}
	}
	id := grantID(uid, tokens)
	info := a.grants[id]
	if info.spare > 0 {
		less := info
		less.spare--
		a.grants[id] = less
	}
	return info
}
