package redisapi

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/redis/redislua"
)

// KEYS and SCAN list the keys that the client may list, all in one answer.
const maxListed = 10_000 // keys that begin with the text before the first special character of the pattern

// scan is SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]. The first answer has all keys, so every other cursor
// is at the end.
func scan(v *view, args []string) (reply, error) {
	cursor, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return nil, failf("invalid cursor")
	}
	pattern, kind := "*", ""
	for options := args[1:]; len(options) > 0; options = options[2:] {
		if len(options) == 1 {
			return nil, errSyntax
		}
		switch strings.ToUpper(options[0]) {
		case "MATCH":
			pattern = options[1]
		case "COUNT":
			if n, err := strconv.ParseInt(options[1], 10, 64); err != nil {
				return nil, errNoInteger
			} else if n < 1 {
				return nil, errSyntax
			}
		case "TYPE":
			kind = strings.ToLower(options[1])
		default:
			return nil, errSyntax
		}
	}
	if cursor != 0 {
		return list{"0", list{}}, nil
	}
	found, err := v.matching(pattern, kind)
	return list{"0", found}, err
}

// matching returns the keys of the database that match a pattern, and whose values have a type, unless kind is empty.
func (v *view) matching(pattern, kind string) (list, error) {
	found := list{}
	add := func(name string) {
		if database, key, ok := redisKey(name); ok && database == v.database && matches(pattern, key) {
			found = append(found, key)
		}
	}
	hasKind := func(value string) bool { return kind == "" || typeOfText(value) == kind }
	locks, err := v.listed(literal(pattern))
	if err != nil {
		return nil, err
	}
	for _, lock := range locks {
		if e := v.known(lock.name); e == nil && hasKind(lock.value) || e != nil && e.exists && hasKind(e.value) {
			add(lock.name)
		}
	}
	for _, e := range v.entries { // which a script has taken before
		if e.change() == taken && hasKind(e.value) {
			add(e.key)
		}
	}
	return found, nil
}

// listedLock is the part of a lock that KEYS and SCAN need.
type listedLock struct{ name, value string }

// listed returns the locks of the database whose keys begin with prefix.
func (v *view) listed(prefix string) ([]listedLock, error) {
	encoded := encodedKey(v.database, prefix)
	if v.database != 0 || strings.HasPrefix(prefix, keyMark) || prefix != "" && !isText(prefix) {
		return v.appendListed(nil, encoded, prefix)
	}
	locks, err := v.appendListed(nil, prefix, prefix)
	if err != nil {
		return nil, err
	}
	all, err := v.appendListed(locks, encoded, prefix)
	if holdfast.ErrorCode(err) == holdfast.CodeForbidden {
		return locks, nil
	}
	return all, err
}

// plainNames is the set of lock names that are not encoded; see keyMark.
var plainNames = storeapi.Scope{{Prefix: keyMark, Allowed: false}, {Prefix: "", Allowed: true}}

// appendListed appends the locks whose names begin with start. Unless start is encoded itself, it
// skips the encoded names, which include all keys of other databases.
func (v *view) appendListed(locks []listedLock, start, prefix string) ([]listedLock, error) {
	var scope storeapi.Scope
	if !strings.HasPrefix(start, keyMark) {
		scope = plainNames
	}
	req := holdfast.ListRequest{Prefix: start, Limit: holdfast.MaxPage, Waiters: 1}
	for lock, err := range scope.Locks(v.ctx, v.server.service, req) {
		if err != nil {
			return nil, err
		}
		if len(lock.Holders) == 0 {
			continue
		}
		if len(locks) == maxListed {
			return nil, redislua.Unsupportedf("more than %d keys begin with '%s': use a pattern with a longer beginning", maxListed, shown(prefix))
		}
		locks = append(locks, listedLock{lock.Key, valueIn(&lock.Holders[0])})
	}
	return locks, nil
}

const special = `*?[\` // the special characters of patterns

// literal returns the prefix that every key matching pattern has. The prefix ends before a byte
// that is not valid UTF-8: in a key, that byte may begin a character, which is encoded differently.
func literal(pattern string) string {
	end := strings.IndexFunc(pattern, func(r rune) bool { return strings.ContainsRune(special, r) || r == utf8.RuneError })
	if end < 0 {
		return pattern
	}
	return pattern[:end]
}

// matches reports whether a key matches a pattern, in which * stands for any text, ? for any byte, [a-c] and [^a-c] for a byte
// in or out of a set, and \ makes the next character an ordinary one.
func matches(pattern, key string) bool {
	star, taken := -1, 0 // the last * in the pattern, and the end of what it stands for
	p, k := 0, 0
	for k < len(key) {
		if p < len(pattern) && pattern[p] == '*' {
			star, taken = p, k
			p++
			continue
		}
		if size, is := matchesByte(pattern[p:], key[k]); is {
			p, k = p+size, k+1
			continue
		}
		if star < 0 {
			return false
		}
		taken++
		p, k = star+1, taken
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// matchesByte reports whether a byte matches the first element of a pattern, and returns the size of the element.
func matchesByte(pattern string, c byte) (size int, is bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchesSet(pattern, c)
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// matchesSet is matchesByte for a set. A set without an end ends with the pattern.
func matchesSet(pattern string, c byte) (size int, is bool) {
	i := 1
	excluded := strings.HasPrefix(pattern[i:], "^")
	if excluded {
		i++
	}
	for ; i < len(pattern) && pattern[i] != ']'; i++ {
		first := pattern[i]
		last := first
		switch {
		case first == '\\' && i+1 < len(pattern):
			i++
			first, last = pattern[i], pattern[i]
		case i+2 < len(pattern) && pattern[i+1] == '-':
			i += 2
			first, last = min(first, pattern[i]), max(first, pattern[i])
		}
		is = is || first <= c && c <= last
	}
	return min(i+1, len(pattern)), is != excluded
}
