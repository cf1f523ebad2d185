package auth

import (
	"slices"
	"strings"

	"holdfast/internal/locks/storeapi"
)

// Grant allows verbs on the keys with a prefix. If several rights of an entry match a key, only
// the one with the longest prefix counts; so a right without verbs is an exception from a
// shorter one. The verbs about the service belong to the empty prefix.
type Grant struct {
	Prefix string `json:"prefix"`
	Verbs  Verbs  `json:"verbs"`
}

// grants are the rights of one entry, the longest prefix first.
type grants []Grant

func newGrants(list []Grant) grants {
	g := slices.Clone(list)
	slices.SortFunc(g, func(a, b Grant) int { return len(b.Prefix) - len(a.Prefix) })
	return g
}

// on returns the right that counts for a key; the zero Grant if there is none.
func (g grants) match(key string) Grant {
	for _, grant := range g {
		if strings.HasPrefix(key, grant.Prefix) {
			return grant
		}
	}
	return Grant{}
}

func (g grants) allow(verb Verbs, key string) bool { return g.match(key).Verbs&verb != 0 }

// everywhere reports whether a verb is allowed on every key with a prefix.
func (g grants) allowAll(verb Verbs, prefix string) bool {
	if !g.allow(verb, prefix) {
		return false
	}
	return !slices.ContainsFunc(g, func(grant Grant) bool {
		return strings.HasPrefix(grant.Prefix, prefix) && grant.Verbs&verb == 0
	})
}

// within returns prefixes that cover all keys with the given prefix on which the verb is allowed.
// They are in order, and none contains another. They may cover other keys, too.
func (g grants) allowedRoots(verb Verbs, prefix string) []string { return g.scope(verb).Roots(prefix) }

// scope returns the set of keys on which verb is allowed.
func (g grants) scope(verb Verbs) storeapi.Scope {
	scope := make(storeapi.Scope, 0, len(g)+1)
	for _, grant := range g {
		scope = append(scope, storeapi.Area{Prefix: grant.Prefix, Allowed: grant.Verbs&verb != 0})
	}
	if len(g) == 0 || g[len(g)-1].Prefix != "" {
		scope = append(scope, storeapi.Area{Prefix: "", Allowed: false}) // an empty scope would allow all keys
	}
	return scope
}
