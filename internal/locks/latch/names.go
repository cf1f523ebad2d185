package latch

import (
	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// NamesFunc returns the latch names of the holds that a request touches. Names are passed as a
// function so that they are computed only if the request actually needs to be ordered.
type NamesFunc func() []Name

// ForKeys returns a NamesFunc for the holds of uid on the given keys.
func ForKeys(uid string, keys []holdfast.Ask) NamesFunc {
	return func() []Name { return lists.Map(keys, func(ask holdfast.Ask) Name { return NameOf(uid, ask.Key) }) }
}

// ForTokens returns a NamesFunc for the holds of uid on the keys in tokens.
func ForTokens(uid string, tokens []holdfast.Token) NamesFunc {
	return func() []Name {
		return lists.Map(tokens, func(token holdfast.Token) Name { return NameOf(uid, token.Key) })
	}
}

// ForUpdates returns a NamesFunc for the holds that a transaction compares or changes.
func ForUpdates(updates []storeapi.Update) NamesFunc {
	return func() []Name {
		return lists.Map(updates, func(u storeapi.Update) Name { return NameOf(u.UID, u.Token.Key) })
	}
}
