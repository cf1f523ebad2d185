package latch

import (
	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// NamesFunc returns the latch names of the holds that a request touches. It lets a store skip the
// hashing when the request needs no ordering.
type NamesFunc func() []Name

// ForKeys names the holds of uid on keys.
func ForKeys(uid string, keys []holdfast.Ask) NamesFunc {
	return func() []Name { return lists.Map(keys, func(ask holdfast.Ask) Name { return NameOf(uid, ask.Key) }) }
}

// ForTokens names the holds of uid on the keys of tokens.
func ForTokens(uid string, tokens []holdfast.Token) NamesFunc {
	return func() []Name {
		return lists.Map(tokens, func(token holdfast.Token) Name { return NameOf(uid, token.Key) })
	}
}

// ForUpdates names the holds that a transaction's updates compare or change.
func ForUpdates(updates []storeapi.Update) NamesFunc {
	return func() []Name {
		return lists.Map(updates, func(u storeapi.Update) Name { return NameOf(u.UID, u.Token.Key) })
	}
}
