package storeapi

import (
	"slices"
	"strings"

	"holdfast"
)

// Scope is a set of keys, described by a list of rules. The rules are sorted by the length of their
// prefix, longest first, and the first rule that matches a key applies. A key that matches no rule
// is excluded. As an exception, an empty Scope allows all keys.
type Scope []PrefixRule

// PrefixRule allows or excludes all keys that begin with Prefix.
type PrefixRule struct {
	Prefix  string `json:"prefix"`
	Allowed bool   `json:"allowed"`
}

// ruleFor returns the rule that decides whether key is in the scope.
func (s Scope) ruleFor(key string) PrefixRule {
	for _, rule := range s {
		if strings.HasPrefix(key, rule.Prefix) {
			return rule
		}
	}
	return PrefixRule{Allowed: len(s) == 0}
}

// Allows reports whether key is in the scope.
func (s Scope) Allows(key string) bool { return s.ruleFor(key).Allowed }

// AllowsAll reports whether all keys are in the scope.
func (s Scope) AllowsAll(keys []holdfast.Ask) bool {
	return !slices.ContainsFunc(keys, func(ask holdfast.Ask) bool { return !s.Allows(ask.Key) })
}

// Covers reports whether every key that begins with the given prefix is in the scope.
func (s Scope) Covers(prefix string) bool {
	return s.Allows(prefix) && !slices.ContainsFunc(s, func(rule PrefixRule) bool {
		return !rule.Allowed && strings.HasPrefix(rule.Prefix, prefix)
	})
}

// Roots returns the prefixes that a scan must visit to find all allowed keys under prefix. The
// results are sorted, and none is a prefix of another. They may also match excluded keys.
func (s Scope) Roots(prefix string) []string {
	if s.Allows(prefix) {
		return []string{prefix}
	}
	var roots []string
	for _, rule := range slices.Backward(s) { // shortest first
		if !rule.Allowed || !strings.HasPrefix(rule.Prefix, prefix) {
			continue
		}
		nested := slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(rule.Prefix, root) })
		if !nested {
			roots = append(roots, rule.Prefix)
		}
	}
	slices.Sort(roots)
	return roots
}
