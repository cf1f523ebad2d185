package auth

import (
	"slices"
	"strings"

	"holdfast/internal/locks/storeapi"
)

// Grant permits Verbs on the keys that start with Prefix. If several grants of an entry match a
// key, only the grant with the longest prefix applies. A grant with a longer prefix and no verbs
// therefore denies access to part of a broader grant.
//
// The service-wide verbs, Admin and Metrics, can be granted only on the empty prefix.
type Grant struct {
	Prefix string `json:"prefix"`
	Verbs  Verbs  `json:"verbs"`
}

// grants holds the grants of one entry, sorted by descending prefix length.
type grants []Grant

func newGrants(list []Grant) grants {
	g := slices.Clone(list)
	slices.SortFunc(g, func(a, b Grant) int { return len(b.Prefix) - len(a.Prefix) })
	return g
}

// match returns the grant that applies to key, or the zero Grant if none does.
func (g grants) match(key string) Grant {
	for _, grant := range g {
		if strings.HasPrefix(key, grant.Prefix) {
			return grant
		}
	}
	return Grant{}
}

func (g grants) allow(verb Verbs, key string) bool { return g.match(key).Verbs&verb != 0 }

// allowAll reports whether verb is allowed on every key that starts with prefix.
func (g grants) allowAll(verb Verbs, prefix string) bool {
	if !g.allow(verb, prefix) {
		return false
	}
	return !slices.ContainsFunc(g, func(grant Grant) bool {
		return strings.HasPrefix(grant.Prefix, prefix) && grant.Verbs&verb == 0
	})
}

// allowedRoots narrows a search to the parts of the given prefix where the caller has the given
// permission. It returns sorted prefixes that do not overlap, and that together cover every
// permitted key. They may also cover keys that are not permitted.
func (g grants) allowedRoots(verb Verbs, prefix string) []string { return g.scope(verb).Roots(prefix) }

// scope returns the set of keys on which verb is allowed.
func (g grants) scope(verb Verbs) storeapi.Scope {
	scope := make(storeapi.Scope, 0, len(g)+1)
	for _, grant := range g {
		scope = append(scope, storeapi.PrefixRule{Prefix: grant.Prefix, Allowed: grant.Verbs&verb != 0})
	}
	if len(g) == 0 || g[len(g)-1].Prefix != "" {
		// Deny all remaining keys explicitly, because an empty scope would allow all keys.
		scope = append(scope, storeapi.PrefixRule{Prefix: "", Allowed: false})
	}
	return scope
}
