package redisapi

import (
	"slices"
	"strings"
	"testing"
)

const advice = "use a second client for the locks"

// Clients throw at UNSUPPORTED, and phpredis returns false for ERR, as for a lock that is held.
func TestEveryCommandOfRedisIsKnownOrRefusedWithAdvice(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	forServers := strings.Fields("ASKING CLUSTER COMMAND DEBUG FAILOVER FCALL_RO LOLWUT MEMORY MIGRATE MODULE PFDEBUG PFSELFTEST PSYNC READONLY READWRITE " +
		"REPLCONF RESTORE-ASKING SLAVEOF SWAPDB SYNC LASTSAVE BGREWRITEAOF")
	names := strings.Fields(strings.ToUpper(strings.Trim(redis.do("COMMAND LIST"), "[]")))
	if len(names) < 200 {
		t.Fatalf("Redis has only %d commands", len(names))
	}
	for _, name := range names {
		_, known := commands[name]
		if _, own := handlers[name]; strings.Contains(name, "|") || known || own || isScript(name) || alternatives[name] != "" || slices.Contains(forServers, name) {
			continue
		}
		if got := ours.do(name + " a b"); !strings.HasPrefix(got, "-UNSUPPORTED ") || !strings.HasSuffix(got, advice) {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

// A queue or a cache is told at its first command that its data belongs elsewhere.
func TestOtherDataIsRefusedWithAdvice(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	c.expect("SET rate 1 EX 300", "+OK")
	job := `{"body":"` + strings.Repeat("x", 1100) + `"}`
	for _, command := range []string{
		"SADD queues default",                             // Sidekiq
		"ZADD schedule 1795398381.5 {}",                   // Sidekiq, for later
		"SADD resque:queues default",                      // Resque
		"SADD rq:queues rq:queue:default",                 // RQ
		"SADD _kombu.binding.celery celery",               // Celery
		"LPUSH celery " + job,                             // its job
		"EVAL --" + strings.Repeat("x", 20_000) + " 0",    // BullMQ
		"SET page " + job + " EX 300", "SET rate 2 EX 30", // caches
	} {
		if got := c.do(command); !strings.HasSuffix(got, advice) {
			t.Errorf("%.60s: got %s", command, got)
		}
	}
	c.do("SELECT 1")
	if got := c.do("SADD queues default"); !strings.HasSuffix(got, advice) {
		t.Errorf("in another database: got %s", got)
	}
	c.expect("RPUSH queue:{lock} thread", "1")                  // Redisson's fair lock
	c.expect("ZADD semaphore:schedule 1795398381500 a1b2", "1") // redis-semaphore, for keys that are called schedule and queues
	c.expect("ZADD semaphore:queues 1795398381500 a1b2", "1")
}

// The expected replies are those of Redis 7.2.
func TestRankWithScore(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	for _, protocol := range []string{"2", "3"} {
		c.do("HELLO " + protocol)
		c.do("ZADD z 1 a 2.5 b")
		score := map[string]string{"2": "2.5", "3": ",2.5"}[protocol]
		c.expect("ZRANK z b WITHSCORE", "[1 "+score+"]")
		c.expect("ZREVRANK z b withscore", "[0 "+score+"]")
		c.expect("ZRANK z c WITHSCORE", map[string]string{"2": "(no list)", "3": "(nil)"}[protocol])
		c.expect("ZRANK z b SCORE", "-ERR syntax error")
		c.expect("EVAL return{redis.call('zrank',KEYS[1],'b','withscore')[2],redis.call('ping').ok,redis.call('echo','x')} 1 z", "[2.5 PONG x]")
	}
}

func TestFlushIsRejectedWithAnErrorThatClientsRaise(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		SET job owner NX EX 60 → +OK
		FLUSHDB                → -UNSUPPORTED unknown command 'FLUSHDB': release locks with DEL
		flushall async         → -UNSUPPORTED unknown command 'FLUSHALL': release locks with DEL
		GET job                → owner`)
}
