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

// newHoldsOnly prepares a revocation for replay on a new primary. It takes and returns arguments of
// revoke.lua. The counter argument is the new primary's version counter.
//
// A grant can contain both new holds and holds that the owner already had. The result revokes only
// the new holds. It is nil if there are none, or if the new primary never received the grant.
//
// The older holds must be left alone because of how revocation works. Redis counts the responses
// that deliver each hold, and a revocation decrements that count. The new primary may never have
// counted the revoked response. The count would then become too low, and could end a hold that is
// in use.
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

// revokeGrant revokes one response that granted tokens to uid. It ends the holds that the grant
// created, but keeps any hold that another response also delivers.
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
	// revoke.lua needs the version of the holds that the grant created, so pass the highest version
	// among the tokens. If the grant created any holds, they have that version.
	//
	// If the grant created none, the version belongs to a hold that the owner already had. That is
	// still safe. Redis tracks which holds have been requested again or renewed, so it does not
	// mistake that hold for a new one.
	return s.revoke([]string{uid, encodeAsks(asks), strings.Join(versions, " "), strconv.FormatUint(newest, 10)})
}

// grantInfos stores what revokeGrant needs to know about a grant besides its tokens. Few grants
// need an entry.
//
// One example is a grant for several clients of the same owner that waited at this server for the
// same queue position. Redis counts the responses that deliver each hold, and ends the hold when
// all of them have been revoked. But this server claims the grant only once, so Redis counts a
// single response for all these clients.
//
// The server therefore counts the additional clients itself, in grantInfo.spare. A client that
// withdraws decrements spare, and only the last client decrements the count in Redis. All responses
// carry the same tokens, so it does not matter which client is last. Nor does it matter whether the
// owner also received the tokens in another response.
type grantInfos struct {
	mu     sync.Mutex
	grants map[string]grantInfo // by grantID
	pruned time.Time
}

type grantInfo struct {
	spare     int      // number of recipients that Redis has not counted; see grantInfos
	uncounted bool     // the grant must not be revoked; see the constant uncounted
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

// withdraw records that one recipient has given up a grant. It decrements the grant's spare count,
// if that count is positive. It returns the grant's entry from before the decrement, or the zero
// value if there is no entry.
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
