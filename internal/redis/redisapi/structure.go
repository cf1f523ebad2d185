package redisapi

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

// The value of a lock can also be a structure: a small hash, sorted set, set or list. The whole
// structure is serialized into the hold's note, so it is compared and replaced like any other
// value:
//
//	redis-hash FIELD=VALUE …
//	redis-zset CLOCK MEMBER=SCORE …    for CLOCK, see clock.go
//	redis-set MEMBER …
//	redis-list ELEMENT …
//
// Spaces, "%", control characters and invalid UTF-8 are percent-encoded.
const (
	hash      = "hash"
	sortedSet = "zset"
	plainSet  = "set"
	listType  = "list"
	plainText = "string"
)

// jobQueues detects a job queue that has been pointed at this server by mistake. The server rejects
// the matching writes. If it accepted them, small jobs would be stored as the value of a lock, and
// would be lost when the lock expires.
//
// The expression covers Sidekiq, Resque, RQ and Celery. It matches the write that they make before
// enqueuing their first job, and the write that schedules a job.
//
// It is matched against "TYPE KEY FIRST-MEMBER". The first member is needed because a semaphore may
// happen to use the same key as a job schedule. Only the schedule has JSON objects as its members.
var jobQueues = regexp.MustCompile(`^set (.*:)?queues |^set _kombu\.binding\.|^zset (.*:)?schedule \{`)

const errWrongType = errorReply("WRONGTYPE Operation against a key holding the wrong kind of value")

// member is one element of a structure. In a hash, its value is the value of the field. In a sorted
// set, its value is the score. In sets and lists, its value is empty.
type member struct{ name, value string }

// valueType returns the type of value, as reported by the TYPE command.
func valueType(value string) string {
	if rest, marked := strings.CutPrefix(value, keyMark); marked {
		name, _, complete := strings.Cut(rest, " ")
		switch name {
		case hash, sortedSet, plainSet, listType:
			if complete {
				return name
			}
		}
	}
	return plainText
}

func isStructure(value string) bool { return valueType(value) != plainText }

// members returns the entry for a key, and the members of the structure that the key stores. The
// structure must be of the given kind. There are no members if the key does not exist or was locked
// over HTTP.
func (tx *txn) members(key, kind string) (*entry, []member, error) {
	e, err := tx.load(key)
	if err != nil || !e.exists || e.held && !takenByRedisClient(e.uid) {
		return e, nil, err
	}
	if valueType(e.value) != kind {
		return nil, nil, errWrongType
	}
	e.compared = true
	words := strings.Split(e.value, " ")[1:]
	if kind == sortedSet && len(words) > 0 {
		words = words[1:]
	}
	all := make([]member, len(words))
	for i, word := range words {
		if end := strings.LastIndexByte(word, '='); end >= 0 && (kind == hash || kind == sortedSet) {
			all[i].value = unescaped(word[end+1:])
			word = word[:end]
		}
		all[i].name = unescaped(word)
	}
	return e, all, nil
}

// setMembers replaces the members of e, and deletes the key if there are none. An existing
// structure keeps its TTL, and a new one gets the default.
func (tx *txn) setMembers(e *entry, kind string, members []member) error {
	err := e.checkWritable()
	switch {
	case len(members) == 0 && (err != nil || !e.exists): // there are no members to remove
		return nil
	case len(members) == 0:
		return e.remove()
	case err != nil:
		return err
	}
	text := append([]byte(keyMark), kind...)
	if kind == sortedSet {
		slices.SortFunc(members, func(a, b member) int {
			return cmp.Or(cmp.Compare(a.score(), b.score()), strings.Compare(a.name, b.name))
		})
		text = append(text, ' ')
		text = append(text, tx.clockOf(e)...)
	}
	head := len(text)
	for _, m := range members {
		text = appendEscaped(append(text, ' '), m.name, "% ")
		if kind == hash || kind == sortedSet {
			text = appendEscaped(append(text, '='), m.value, "% =")
		}
	}
	if kind == sortedSet && e.exists && strings.HasSuffix(e.value, string(text[head:])) && strings.Count(e.value, " ") == len(members)+1 {
		return nil // the members are unchanged, so do not write just to update the set's clock
	}
	if len(text) > holdfast.MaxNote {
		return redislua.Unsupportedf("no room for %d members: they take %d bytes, and a lock has room for %d. For more owners, use shared "+
			"locks over HTTP. "+redislua.OtherData, len(members), len(text), holdfast.MaxNote)
	}
	if !e.exists {
		if _, name, _ := redisKey(e.key); jobQueues.MatchString(kind + " " + name + " " + members[0].name) {
			return redislua.Unsupportedf("'%s' is about the jobs of a queue. "+redislua.OtherData, excerpt(name))
		}
		e.exp = tx.server.implicitTTL
		// Lock libraries use hashes and sorted sets to list the owners of a lock, so creating one
		// counts as acquiring a lock, like SET NX.
		e.claimed = kind == hash || kind == sortedSet
		if kind == listType {
			// Wake the clients that are blocked on this list. Clients block only while a list is
			// empty, so only the creation of a list has to wake them.
			tx.messages = append(tx.messages, message{channel: pushChannel + e.key})
		}
	}
	e.exists, e.value = true, string(text)
	return nil
}

// changeMembers modifies the structure that is stored at the given key. The change function
// receives the current members, and returns the new members and the reply. If the reply is an
// errorReply, the structure is left unchanged.
func (tx *txn) changeMembers(key, kind string, change func(all []member) ([]member, reply)) (reply, error) {
	e, all, err := tx.members(key, kind)
	if err != nil {
		return nil, err
	}
	all, result := change(all)
	if rejection, rejected := result.(errorReply); rejected {
		return nil, rejection
	}
	return result, tx.setMembers(e, kind, all)
}

// unescaped is the inverse of appendEscaped.
func unescaped(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

func indexOf(all []member, name string) int {
	return slices.IndexFunc(all, func(m member) bool { return m.name == name })
}

// put adds a member with the given name and value to members, or replaces its value if it exists.
func put(members []member, name, value string) []member {
	if i := indexOf(members, name); i >= 0 {
		members[i].value = value
		return members
	}
	return append(members, member{name, value})
}

// removeIf removes the members for which the given function returns true. It replies with the
// number of members removed.
func (tx *txn) removeIf(key, kind string, remove func(member) bool) (reply, error) {
	return tx.changeMembers(key, kind, func(all []member) ([]member, reply) {
		rest := slices.DeleteFunc(all, remove)
		return rest, count(len(all) - len(rest))
	})
}

// removeMembers returns the implementation of a command such as HDEL, which removes the named
// members from a structure of the given kind.
func removeMembers(kind string) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		return tx.removeIf(args[0], kind, func(m member) bool { return slices.Contains(args[1:], m.name) })
	}
}

// readCommand returns the implementation of a read-only command for structures of the given kind.
// The makeReply function computes the reply from the members and from the arguments after the key.
func readCommand(kind string, makeReply func(all []member, args []string) reply) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		_, all, err := tx.members(args[0], kind)
		return makeReply(all, args[1:]), err
	}
}

func countMembers(all []member, _ []string) reply { return count(len(all)) }

func hasMember(all []member, names []string) reply { return boolReply(indexOf(all, names[0]) >= 0) }

func getNames(all []member, _ []string) reply { return names(all) }

func getUnordered(all []member, _ []string) reply { return setReply(names(all)) }

func names(all []member) list { return lists.Map(all, func(m member) reply { return m.name }) }

// Reply types that are encoded differently in RESP2 and RESP3.
type (
	double   string  // a score
	scores   []reply // one list of name and score per member
	setReply []reply // the members of a set
)

// toRESP2 converts r to the RESP2 types, which scripts and RESP2 clients expect.
func toRESP2(r reply) reply {
	switch r := r.(type) {
	case double:
		return string(r)
	case mapReply:
		return list(r)
	case push:
		return list(r)
	case setReply:
		return list(r)
	case list:
		for i := range r {
			r[i] = toRESP2(r[i])
		}
	case scores:
		all := make(list, 0, 2*len(r))
		for _, pair := range r {
			all = append(all, toRESP2(pair).(list)...)
		}
		return all
	}
	return r
}
