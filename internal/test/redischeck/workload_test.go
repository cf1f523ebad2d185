package redischeck

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// A workload lists the commands of one history. In a command, $k is a random key and $o the other
// key, $v is a value, $m a member, and $d is 1 or -1. Lower-case names call scripts.
type workload []string

var (
	anyType     = workload{"DEL $k", "DEL $k $o", "EXISTS $k $o", "TYPE $k", "EXPIRE $k 900"}
	stringLocks = workload{
		"GET $k", "MGET $k $o", "SET $k $v NX EX 900", "SET $k $v NX", "SET $k $v XX EX 900", "SET $k $v", "MSETNX $k $v $o $v",
		"GETSET $k $v", "GETDEL $k", "release $k $o $v", "write-lock $k $o $v",
	}
	counters   = workload{"GET $k", "MGET $k $o", "INCR $k", "DECR $k", "INCRBY $k $d", "transfer $k $o 1", "release $k $o $v"}
	hashes     = workload{"HGET $k $m", "HLEN $k", "HSET $k $m $v", "HSETNX $k $m $v", "HINCRBY $k $m $d", "HDEL $k $m", "read-lock $k $o $m"}
	sets       = workload{"SISMEMBER $k $m", "SCARD $k", "SADD $k $m", "SREM $k $m"}
	sortedSets = workload{"ZRANGE $k 0 -1", "ZSCORE $k $m", "ZCARD $k", "ZADD $k $v $m", "ZINCRBY $k $d $m", "ZREM $k $m", "ZREMRANGEBYSCORE $k -inf $v"}
	lists      = workload{"LRANGE $k 0 -1", "LPUSH $k $v", "RPUSH $k $v", "LPOP $k", "RPOP $k", "LREM $k 1 $v", "RPOPLPUSH $k $o"}
	// toggles changes a value back and forth, which WATCH must notice.
	toggles = workload{"GET $k", "GETSET $k $v", "GETSET $k $v"}

	workloads = []workload{
		stringLocks, counters, hashes, sets, sortedSets, lists, toggles,
		slices.Concat(anyType, stringLocks, counters, hashes, sets, sortedSets, lists),
	}
)

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// next returns a client's next operations: a command, a transaction, or, if mayWatch is set, a
// sequence from WATCH to EXEC.
func (w workload) next(rng *rand.Rand, mayWatch bool) []operation {
	command := func(key int) string {
		template := pick(rng, w...)
		if rng.IntN(10) == 0 {
			template = pick(rng, anyType...)
		}
		return strings.NewReplacer("$k", keyNames[key], "$o", keyNames[1-key],
			"$v", pick(rng, "0", "1"), "$m", pick(rng, "ann", "bob"), "$d", pick(rng, "1", "-1")).Replace(template)
	}
	single := func(command string) operation { return operation{commands: []string{command}} }
	transaction := func(watched string) operation {
		op := operation{transaction: true}
		for size := 1 + rng.IntN(2); len(op.commands) < size; {
			next := command(rng.IntN(2))
			words := strings.Fields(next)
			// Next to another write, INCR may return a fencing token. Whether a plain SET may
			// overwrite a key that is not watched depends on the commands before it.
			overwrites := words[0] == "SET" && len(words) == 3 && !strings.Contains(watched, words[1])
			if words[0] != "INCR" && !overwrites {
				op.commands = append(op.commands, next)
			}
		}
		return op
	}
	key := rng.IntN(2)
	switch choice := rng.IntN(10); {
	case choice < 3 && mayWatch:
		watched := pick(rng, keyNames[key], keyNames[key], "A B")
		return []operation{single("WATCH " + watched), single(command(key)), transaction(watched)}
	case choice < 4:
		return []operation{transaction("")}
	}
	return []operation{single(command(key))}
}
