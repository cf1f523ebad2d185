package redisapi

import (
	"strings"
	"testing"
)

// execAfter runs the steps, which are separated by semicolons, and then an empty transaction. It
// returns the reply to EXEC. Steps that start with "b: " use a second connection.
func execAfter(t *testing.T, steps string) string {
	address := serve(t, newMemory(t), Options{})
	watcher, other := dial(t, address), dial(t, address)
	watcher.expect("SET owners 1 EX 900", "+OK")
	watcher.expect("WATCH owners free", "+OK")
	for step := range strings.SplitSeq(steps, "; ") {
		if command, isOther := strings.CutPrefix(step, "b: "); isOther {
			other.do(command)
		} else {
			watcher.do(command)
		}
	}
	watcher.expect("MULTI", "+OK")
	return watcher.do("EXEC")
}

func TestExecFailsIfTheConnectionHasSeenAChangeThatWasUndone(t *testing.T) {
	for _, steps := range []string{
		"b: DECR owners; GET owners; b: INCR owners",
		"b: DECR owners; MGET other owners; b: INCR owners",
		"b: DECR owners; WATCH owners; b: INCR owners",
		"b: DECR owners; EVAL return(redis.call('get','owners')) 0; b: INCR owners",
		"b: DECR owners; INCR owners",
		"DECR owners; b: INCR owners",
		"b: SET free 1; EXISTS free; b: DEL free",
		"b: SET free 1; SETNX free 2; b: DEL free",
		"b: SET free 1; KEYS f*; b: DEL free",
		"b: HSET free reader 1; GET free; b: DEL free",
		"SETNX free 1; b: DEL free",
		"LOCK 0123456789abcdef 60000 0 free; b: DEL free",
	} {
		if got := execAfter(t, steps); got != "(no list)" {
			t.Errorf("%s: EXEC returned %s, want it to fail", steps, got)
		}
	}
}

func TestExecSucceedsIfTheConnectionHasSeenNoChange(t *testing.T) {
	for _, steps := range []string{
		"GET owners; TTL owners; b: GET owners; EXISTS free; WATCH owners",
		"KEYS *; KEYS other*; SCAN 0 TYPE hash; SELECT 1; KEYS *; SET owners 2",
		"SETNX owners 2; b: SETNX owners 2; SET owners 2; SET free 1 XX; HSET owners reader 1; DEL free",
		"LOCK 0123456789abcdef 60000 0 owners free",
		"EVAL redis.call('incr','owners')error() 0",
		"INCR other; b: INCR other",
		"b: EXPIRE owners 600; GET owners",
		"b: DECR owners; b: INCR owners; GET owners",
		"b: DECR owners; GET owners; UNWATCH; WATCH owners",
	} {
		if got := execAfter(t, steps); got != "[]" {
			t.Errorf("%s: EXEC returned %s, want it to succeed", steps, got)
		}
	}
}
