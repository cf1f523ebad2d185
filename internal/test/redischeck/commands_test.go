package redischeck

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Replies are compared as text. An array is written as "[a b]", and an error as its code.
const (
	null      = "nil"
	generic   = "-ERR"
	wrongType = "-WRONGTYPE"
	tryAgain  = "-TRYAGAIN"
	contended = "-TRYAGAIN other clients keep changing the keys"
	unknown   = "-UNKNOWN" // also recorded if the connection fails
)

func array(elements []string) string { return "[" + strings.Join(elements, " ") + "]" }

// keyNames are the placeholders for the two keys of a history.
var keyNames = []string{"A", "B"}

// value is the content of a key. The zero value means that the key does not exist.
type value struct {
	kind string // as reported by TYPE
	text string // a string, the elements of a list, or sorted NAME=NUMBER pairs
}

// execution runs the commands of one atomic operation, and records how they use the keys.
type execution struct {
	values        [2]value
	read, written [2]bool
	noOverwrite   bool // a plain SET must not replace a different value
}

func (x *execution) get(key string) value {
	i := slices.Index(keyNames, key)
	x.read[i] = true
	return x.values[i]
}

// put stores the words under key, or deletes the key if there are none.
func (x *execution) put(key, kind string, words ...string) {
	i := slices.Index(keyNames, key)
	x.values[i], x.written[i] = value{}, true
	if len(words) > 0 {
		x.values[i] = value{kind, strings.Join(words, " ")}
	}
}

// number parses an integer. All values in a workload are integers, and a missing value counts as 0.
func number(text string) int {
	n, err := strconv.Atoi(cmp.Or(text, "0"))
	if err != nil {
		panic(err)
	}
	return n
}

func oneIf(condition bool) string {
	if condition {
		return "1"
	}
	return "0"
}

// kinds gives the type of key that each typed command requires.
var kinds = map[string]string{
	"GET": "string", "GETSET": "string", "GETDEL": "string", "INCR": "string", "DECR": "string", "INCRBY": "string",
	"HSET": "hash", "HSETNX": "hash", "HINCRBY": "hash", "HDEL": "hash", "HGET": "hash", "HLEN": "hash",
	"SADD": "set", "SREM": "set", "SISMEMBER": "set", "SCARD": "set",
	"ZADD": "zset", "ZINCRBY": "zset", "ZREM": "zset", "ZREMRANGEBYSCORE": "zset", "ZSCORE": "zset", "ZCARD": "zset", "ZRANGE": "zset",
	"LPUSH": "list", "RPUSH": "list", "LPOP": "list", "RPOP": "list", "LREM": "list", "RPOPLPUSH": "list", "LRANGE": "list",
}

// call runs a command or a script, and returns its reply.
func (x *execution) call(command string) string {
	words := strings.Fields(command)
	if script, found := scripts[words[0]]; found {
		return script.model(x, words[1], words[2], words[3])
	}
	return x.do(words...)
}

// do runs a command in one of the forms that the workload uses, and returns its reply.
func (x *execution) do(words ...string) string {
	name, key, args := words[0], words[1], words[2:]
	kind, v := kinds[name], x.get(key)
	switch {
	case kind == "":
		return x.doUntyped(name, key, v, args)
	case v.kind != "" && v.kind != kind:
		return wrongType
	case kind == "string":
		return x.doString(name, key, v.text, args)
	case kind == "list":
		return x.doList(name, key, strings.Fields(v.text), args)
	}
	return x.doMembers(name, key, v.text, args)
}

func (x *execution) doUntyped(name, key string, v value, args []string) string {
	exists := v.kind != ""
	switch name {
	case "TYPE":
		return cmp.Or(v.kind, "none")
	case "EXPIRE":
		if exists {
			x.put(key, v.kind, v.text)
		}
		return oneIf(exists)
	case "DEL", "EXISTS":
		n := 0
		for _, key := range append([]string{key}, args...) {
			if x.get(key).kind == "" {
				continue
			}
			n++
			if name == "DEL" {
				x.put(key, "")
			}
		}
		return strconv.Itoa(n)
	case "MGET":
		return strings.ReplaceAll(array([]string{x.do("GET", key), x.do("GET", args[0])}), wrongType, null)
	case "MSETNX":
		if exists || x.get(args[1]).kind != "" {
			return "0"
		}
		x.put(key, "string", args[0])
		x.put(args[1], "string", args[2])
		return "1"
	case "SET":
		ifExists := slices.Contains(args, "XX")
		switch {
		case exists && slices.Contains(args, "NX"), !exists && ifExists:
			return null
		case exists && !ifExists && x.noOverwrite && v != value{"string", args[0]}:
			return generic
		}
		x.put(key, "string", args[0])
		return "OK"
	}
	panic("the model lacks the command " + name)
}

func (x *execution) doString(name, key, text string, args []string) string {
	switch name {
	case "GETSET":
		x.put(key, "string", args[0])
	case "GETDEL":
		x.do("DEL", key)
	case "INCR":
		return x.do("INCRBY", key, "1")
	case "DECR":
		return x.do("INCRBY", key, "-1")
	case "INCRBY":
		text = strconv.Itoa(number(text) + number(args[0]))
		x.put(key, "string", text)
	}
	return cmp.Or(text, null)
}

func (x *execution) doList(name, key string, elements, args []string) string {
	at := len(elements) - 1 // the element to remove
	switch name {
	case "LRANGE":
		return array(elements)
	case "LPUSH":
		x.put(key, "list", slices.Concat(args, elements)...)
		return strconv.Itoa(len(elements) + 1)
	case "RPUSH":
		x.put(key, "list", slices.Concat(elements, args)...)
		return strconv.Itoa(len(elements) + 1)
	case "LPOP":
		at = min(at, 0)
	case "LREM":
		at = slices.Index(elements, args[1])
	case "RPOPLPUSH":
		if at >= 0 && x.do("LPUSH", args[0], elements[at]) == wrongType {
			return wrongType
		}
	}
	removed := null
	if at >= 0 {
		removed = elements[at]
		x.put(key, "list", slices.Delete(elements, at, at+1)...)
	}
	if name == "LREM" {
		return oneIf(at >= 0)
	}
	return removed
}

// doMembers runs a command on a hash, a set or a sorted set. All three map names to numbers.
func (x *execution) doMembers(name, key, text string, args []string) string {
	members := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		member, n, _ := strings.Cut(pair, "=")
		members[member] = n
	}
	if name == "ZADD" || name == "ZINCRBY" {
		args = []string{args[1], args[0]}
	}
	before, increments := maps.Clone(members), strings.HasSuffix(name, "INCRBY")
	switch name {
	case "HLEN", "SCARD", "ZCARD":
		return strconv.Itoa(len(members))
	case "HGET", "ZSCORE":
		return cmp.Or(members[args[0]], null)
	case "SISMEMBER":
		return oneIf(members[args[0]] != "")
	case "ZRANGE":
		return array(slices.SortedFunc(maps.Keys(members), func(a, b string) int {
			return cmp.Or(number(members[a])-number(members[b]), cmp.Compare(a, b))
		}))
	case "HSET", "ZADD":
		members[args[0]] = args[1]
	case "HSETNX":
		members[args[0]] = cmp.Or(members[args[0]], args[1])
	case "SADD":
		members[args[0]] = "0"
	case "HINCRBY", "ZINCRBY":
		members[args[0]] = strconv.Itoa(number(members[args[0]]) + number(args[1]))
	case "HDEL", "SREM", "ZREM":
		delete(members, args[0])
	case "ZREMRANGEBYSCORE":
		maps.DeleteFunc(members, func(_, score string) bool { return number(score) <= number(args[1]) })
	}
	if name == "HSET" || !maps.Equal(members, before) {
		var pairs []string
		for _, member := range slices.Sorted(maps.Keys(members)) {
			pairs = append(pairs, member+"="+members[member])
		}
		x.put(key, kinds[name], pairs...)
	}
	if increments {
		return members[args[0]]
	}
	return strconv.Itoa(max(len(members)-len(before), len(before)-len(members)))
}

// scripts holds each script with its model. A workload calls a script like a command, with two keys
// and one argument. No script fails after a write, because only Holdfast would undo that write.
var scripts = map[string]struct {
	lua   string
	model func(x *execution, key, other, arg string) string
}{
	"release": {
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`,
		func(x *execution, key, _, owner string) string {
			switch x.do("GET", key) {
			case wrongType:
				return wrongType
			case owner:
				return x.do("DEL", key)
			}
			return "0"
		},
	},
	"write-lock": {
		`if redis.call("exists", KEYS[2]) == 0 then return redis.call("set", KEYS[1], ARGV[1], "NX", "EX", 900) end`,
		func(x *execution, key, readers, owner string) string {
			if x.do("EXISTS", readers) == "0" {
				return x.do("SET", key, owner, "NX")
			}
			return null
		},
	},
	"read-lock": {
		`if redis.call("exists", KEYS[2]) == 0 then return redis.call("hincrby", KEYS[1], ARGV[1], 1) end`,
		func(x *execution, key, writer, owner string) string {
			if x.do("EXISTS", writer) == "0" {
				return x.do("HINCRBY", key, owner, "1")
			}
			return null
		},
	},
	"transfer": {
		`return {redis.pcall("incrby", KEYS[1], -ARGV[1]), redis.pcall("incrby", KEYS[2], ARGV[1])}`,
		func(x *execution, from, to, amount string) string {
			return array([]string{x.do("INCRBY", from, "-"+amount), x.do("INCRBY", to, amount)})
		},
	},
}
