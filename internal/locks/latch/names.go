package latch

import (
	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// Holds returns the names of the holds that a request is about. The stores call it only if the order matters.
type NamesFunc func() []Name

// OfKeys is about the holds of an owner on the keys that it asks for.
func ForKeys(uid string, keys []holdfast.Ask) NamesFunc {
	return func() []Name { return lists.Map(keys, func(ask holdfast.Ask) Name { return NameOf(uid, ask.Key) }) }
}

// OfTokens is about the holds of an owner with these tokens.
func ForTokens(uid string, tokens []holdfast.Token) NamesFunc {
	return func() []Name {
		return lists.Map(tokens, func(token holdfast.Token) Name { return NameOf(uid, token.Key) })
	}
}

func ForUpdates(updates []storeapi.Update) NamesFunc {
	return func() []Name {
		return lists.Map(updates, func(u storeapi.Update) Name { return NameOf(u.UID, u.Token.Key) })
	}
}
