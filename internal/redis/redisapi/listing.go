package redisapi

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/redis/redislua"
)

// maxListed limits how many keys KEYS and SCAN examine. They examine every key that starts with the
// literal prefix of the pattern, and return all matches in one reply.
const maxListed = 10_000

// scan implements SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]. It does not paginate: a
// call with cursor 0 returns all matching keys, and a call with any other cursor returns none.
func scan(tx *txn, args []string) (reply, error) {
	cursor, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return nil, errorf("invalid cursor")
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
	found, err := tx.matching(pattern, kind)
	return list{"0", found}, err
}

// matching returns the keys of the current database that match pattern. If kind is not empty, it
// returns only keys of that type.
func (tx *txn) matching(pattern, kind string) (list, error) {
	found := list{}
	add := func(name string) {
		if database, key, ok := redisKey(name); ok && database == tx.database && matches(pattern, key) {
			found = append(found, key)
		}
	}
	hasKind := func(value string) bool { return kind == "" || valueType(value) == kind }
	locks, err := tx.listed(literalPrefix(pattern))
	if err != nil {
		return nil, err
	}
	tx.watched.observeListing(tx, pattern, locks)
	for _, lock := range locks {
		if e := tx.cached(lock.name); e == nil && hasKind(lock.value) || e != nil && e.exists && hasKind(e.value) {
			add(lock.name)
		}
	}
	for _, e := range tx.entries { // add the keys that this txn has created
		if e.change() == acquired && hasKind(e.value) {
			add(e.key)
		}
	}
	return found, nil
}

// listedLock is the part of a lock that KEYS and SCAN need.
type listedLock struct{ name, value string }

// listed returns the locks in the current database whose keys start with prefix.
func (tx *txn) listed(prefix string) ([]listedLock, error) {
	encoded := encodedKey(tx.database, prefix)
	if tx.database != 0 || strings.HasPrefix(prefix, keyMark) || prefix != "" && !isText(prefix) {
		return tx.appendListed(nil, encoded, prefix)
	}
	locks, err := tx.appendListed(nil, prefix, prefix)
	if err != nil {
		return nil, err
	}
	all, err := tx.appendListed(locks, encoded, prefix)
	if holdfast.ErrorCode(err) == holdfast.CodeForbidden {
		return locks, nil
	}
	return all, err
}

// plainNames is the set of lock names that are not encoded; see keyMark.
var plainNames = storeapi.Scope{{Prefix: keyMark, Allowed: false}, {Prefix: "", Allowed: true}}

// appendListed lists the held locks whose names start with namePrefix, and appends them to the
// given slice. The prefix argument is the corresponding prefix of the Redis keys. It is used only
// in an error message.
//
// Encoded lock names start with keyMark. They are included only if namePrefix starts with keyMark
// too. Without that rule, a listing of database 0 would also read the keys of all other databases.
func (tx *txn) appendListed(locks []listedLock, namePrefix, prefix string) ([]listedLock, error) {
	var scope storeapi.Scope
	if !strings.HasPrefix(namePrefix, keyMark) {
		scope = plainNames
	}
	req := holdfast.ListRequest{Prefix: namePrefix, Limit: holdfast.MaxPage, Waiters: 1}
	for lock, err := range scope.Locks(tx.ctx, tx.server.service, req) {
		if err != nil {
			return nil, err
		}
		if len(lock.Holders) == 0 {
			continue
		}
		if len(locks) == maxListed {
			return nil, redislua.Unsupportedf("more than %d keys begin with '%s': use a pattern with a longer prefix", maxListed, excerpt(prefix))
		}
		locks = append(locks, listedLock{lock.Key, valueIn(&lock.Holders[0])})
	}
	return locks, nil
}

const globChars = `*?[\` // the metacharacters of glob patterns

// literalPrefix returns the part of pattern before its first glob metacharacter. Every key that
// matches pattern starts with this prefix.
//
// The prefix also stops before any byte that is not valid UTF-8. In a matching key, that byte may
// be the start of a valid multibyte character. The byte would then be percent-encoded in the prefix
// but not in the key's lock name, and the listing would miss the lock.
func literalPrefix(pattern string) string {
	end := strings.IndexFunc(pattern, func(r rune) bool { return strings.ContainsRune(globChars, r) || r == utf8.RuneError })
	if end < 0 {
		return pattern
	}
	return pattern[:end]
}

// matches reports whether key matches a Redis glob pattern. In the pattern, * matches any string, ?
// matches any byte, [a-c] and [^a-c] match a byte in or outside a set, and \ escapes the next
// character.
func matches(pattern, key string) bool {
	// star is the index of the most recent * in the pattern. The part of the key that this *
	// matches ends at the index taken.
	star, taken := -1, 0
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

// matchesByte reports whether c matches the first element of pattern, and returns the length of
// that element.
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

// matchesSet is like matchesByte, for a pattern that starts with a set such as [a-c]. An
// unterminated set extends to the end of the pattern.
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
