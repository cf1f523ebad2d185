package storeapi

import (
	"slices"
	"strings"

	"holdfast"
)

// Scope is a set of keys, described by prefixes. The areas are sorted by the length of their
// prefix, longest first, and the first area that matches a key decides. A key that matches no area
// is excluded, except that the zero value allows all keys.
type Scope []Area

// Area allows or excludes all keys that begin with Prefix.
type Area struct {
	Prefix  string `json:"prefix"`
	Allowed bool   `json:"allowed"`
}

// areaOf returns the area that decides whether key is in the scope.
func (s Scope) areaOf(key string) Area {
	for _, area := range s {
		if strings.HasPrefix(key, area.Prefix) {
			return area
		}
	}
	return Area{Allowed: len(s) == 0}
}

// Allows reports whether key is in the scope.
func (s Scope) Allows(key string) bool { return s.areaOf(key).Allowed }

// AllowsAll reports whether all keys are in the scope.
func (s Scope) AllowsAll(keys []holdfast.Ask) bool {
	return !slices.ContainsFunc(keys, func(ask holdfast.Ask) bool { return !s.Allows(ask.Key) })
}

// Covers reports whether every key with prefix is in the scope.
func (s Scope) Covers(prefix string) bool {
	return s.Allows(prefix) && !slices.ContainsFunc(s, func(area Area) bool {
		return !area.Allowed && strings.HasPrefix(area.Prefix, prefix)
	})
}

// Roots returns prefixes that together match all keys in the scope that begin with prefix. They
// are sorted, and none begins with another. They may also match excluded keys.
func (s Scope) Roots(prefix string) []string {
	if s.Allows(prefix) {
		return []string{prefix}
	}
	var roots []string
	for _, area := range slices.Backward(s) { // shortest first
		if !area.Allowed || !strings.HasPrefix(area.Prefix, prefix) {
			continue
		}
		nested := slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(area.Prefix, root) })
		if !nested {
			roots = append(roots, area.Prefix)
		}
	}
	slices.Sort(roots)
	return roots
}
