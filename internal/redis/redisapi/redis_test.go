package redisapi

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// dialRedis connects to a new Redis.
func dialRedis(t *testing.T) *testClient {
	needs.Program(t, "redis-server", "redis-server")
	return dial(t, redistest.Start(t).Addr())
}

// The server's replies match those of a real Redis, including the error replies to invalid
// commands.
func TestAnswersAreThoseOfRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	for line := range strings.Lines(`
		SET a 1 EX 100
		SET a 1 EX 50
		TTL a
		GETSET a 2
		GETSET b
		GETDEL a
		GETDEL a x
		GETEX b EX 0
		MSETNX a 1 b 2
		MSETNX a 1 b
		MSETNX c 1 b 2
		MSET a
		MSET a 1 b
		MSET a 1 b 2
		GETEX a EX 70
		TTL a
		GETEX a EX 0
		GETEX a XX
		GETEX a EX
		GETEX a EX 1 PX 1
		GETEX a PERSIST EX
		GETEX a PX 60000
		TTL a
		SET n 9223372036854775800 EX 50
		INCRBY n 7
		INCR n
		TTL n
		DECRBY n -9223372036854775808
		INCRBY n -9223372036854775808
		DECRBY n 9223372036854775807
		DECR n
		INCR n x
		DEL n
		SET a 1 EXAT 0
		SET a 1 PXAT -62135596800000
		SET a 1 EX 010
		SETEX a 0 1
		PSETEX a -1 1
		SETEX a x 1
		SELECT x
		SELECT 99
		TOUCH a b c a
		TOUCH
		KEYS [a-a]
		KEYS
		SCAN x
		SCAN 0 MATCH
		SCAN 0 COUNT x
		SCAN 0 COUNT 0
		SCAN 0 FOO 1
		SCAN 0 MATCH a* COUNT 1000
		SCAN 0 TYPE hash COUNT 1000
		WAIT 0 0
		WAIT x 0
		WAIT 0 x
		WAIT 0 -1
		ROLE
		CONFIG GET databases
		CONFIG GET nothing
		CONFIG GET
		CLIENT NO-EVICT on
		CLIENT NO-EVICT x
		CLIENT TRACKING off
		EVAL_RO return{redis.call("get",KEYS[1])} 1 a
		EVAL_RO return{redis.pcall("set",KEYS[1],1).err} 1 a
		EVAL_RO return{redis.pcall("publish",KEYS[1],1).err} 1 a
		EVAL return{redis.pcall("getdel",KEYS[1])} 1 a
		EVAL return{redis.call("sadd",KEYS[1],1),redis.call("pttl",KEYS[1]),redis.call("pexpire",KEYS[1],50000),redis.call("ttl",KEYS[1])} 1 readers
		EVAL return{redis.call("persist",KEYS[1]),redis.call("ttl",KEYS[1]),redis.call("persist",KEYS[1]),redis.call("del",KEYS[1]),redis.call("ttl",KEYS[1])} 1 readers
		EVAL return{redis.call("lpop",KEYS[1],2)==false,redis.call("rpop",KEYS[1],2)==false} 1 none
		EVAL return{redis.pcall("eval","return",0).err,redis.pcall("multi").err} 1 a
		WATCH w
		EXEC
		SETEX w 10 1
		MULTI
		TTL w
		EXEC
		DEL w
		MULTI
		SET x 1 NX EX 10
		SET y 2 NX EX 20
		EXEC
		MGET x y
		SADD s 1
		MGET x s
		DECRBY s 1
		MULTI
		RESET
		EXEC
		MULTI
		BLPOP q r 0
		BRPOPLPUSH q r 0
		BLPOP q x
		BRPOP q -1
		RPUSH q 1 2 3
		BLPOP r q 0
		BRPOPLPUSH q r 0
		BRPOP q r 0
		BLPOP x 0
		EXEC
		MULTI
		BLPOP q
		EXEC
		DEL q r
		ZADD z NX XX 1 a
		ZADD z GT LT 1 a
		ZADD z GT NX 1 a
		ZADD z INCR 1 a 2 b
		ZADD z CH
		ZADD z 1 a 2 b 3 c
		ZADD z CH 1 a 5 b 6 d
		ZADD z GT CH 0 a 9 b
		ZADD z LT 10 a 1 b
		ZADD z XX GT INCR 2 a
		ZADD z XX GT INCR -2 a
		ZADD z XX INCR 2 none
		ZADD z INCR 2.5 new
		ZADD z x a
		ZADD z inf e
		ZINCRBY z -inf e
		ZRANGE z 0 -1 WITHSCORES
		ZRANGE z 0 1 REV
		ZRANGE z -inf (5 BYSCORE
		ZRANGE z 5 0 BYSCORE REV WITHSCORES LIMIT 1 1
		ZRANGE z 0 1 LIMIT 0 1
		ZRANGE z 0 1 FOO
		ZRANGE z 0 1 REV WITHSCORES FOO
		ZREVRANGEBYSCORE z +inf (1 WITHSCORES LIMIT 0 2
		RPUSH q 1 2 3 4
		LPOP q 0
		LPOP q 2
		RPOP q -1
		RPOP q x
		RPOP q 5
		LPOP q 5
		LPOP q 1 2
		HSET h a 1
		HVALS h
		HVALS none
		ZRANK z b
		ZREVRANK z b
		ZRANK z none
		SCAN 0 TYPE hash
		SCAN 0 TYPE zset
		SCAN 0 TYPE list
		SCAN 0 TYPE none
		DEL z h
		SELECT 3
		KEYS *
		RESET
		EXISTS x y`) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if want, got := redis.do(line), ours.do(line); got != want {
			t.Errorf("%s: got %s, and Redis answers %s", line, got, want)
		}
	}
}

// Random commands on a few keys get the same replies as from a real Redis. The exceptions are
// commands that would take a lock away from its owner, which this server rejects.
func TestRandomCommandsAreAnsweredAsByRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	random := rand.New(rand.NewPCG(38, 1))
	forms := []string{
		"SET K V EX 100", "SET K V NX PX 100000", "SET K V XX EX 100", "SET K V GET EX 100", "SET K V", "SET K V XX", "SET K V GET KEEPTTL", "SETEX K 100 V", "PSETEX K 100000 V", "SETNX K V",
		"GETSET K V", "GETDEL K", "GETEX K EX 200", "GETEX K PERSIST", "MSETNX K V K V", "MSET K V K V", "DEL K K", "TOUCH K K", "MGET K K", "TTL K",
		"PERSIST K", "EXPIRE K 300", "EXPIRE K 300 NX", "EXPIRE K 300 XX", "KEYS [ab]", "STRLEN K", "INCR K", "DECR K", "INCRBY K N",
		`EVAL return~redis.call("incr",KEYS[1])+redis.call("decr",KEYS[2])+redis.call("incrby",KEYS[1],ARGV[1]) 2 K K V`,
		`EVAL local~function~mine(k)~return~redis.call("get",k)==ARGV[1]~end~if~mine(KEYS[1])~and~mine(KEYS[2])~then~return~redis.call("del",unpack(KEYS))~end 2 K K V`,
		`EVAL local~t={}~for~_,k~in~ipairs(KEYS)~do~table.insert(t,k)~t[#t+1]=ARGV[1]~end~return~redis.call("msetnx",unpack(t)) 2 K K V`,
	}
	pick := func(from string) string { return from[random.IntN(len(from)):][:1] }
	for step := range cases(2_000, 50_000) {
		words := strings.Fields(forms[random.IntN(len(forms))])
		for i, word := range words {
			switch word {
			case "K":
				words[i] = pick("abc")
			case "V":
				words[i] = pick("12")
			case "N":
				words[i] = []string{"1", "-3", "01", "+1", "x", ""}[random.IntN(6)]
			}
			words[i] = strings.ReplaceAll(words[i], "~", " ")
		}
		ours.send(words)
		got := ours.receive()
		if strings.HasPrefix(got, "-ERR the key is locked with another value") {
			continue
		}
		redis.send(words)
		want := redis.receive()
		if words[0] == "TTL" && sameTTL(got, want) || words[0] == "PERSIST" || words[0] == "KEYS" {
			continue
		}
		if got != want {
			t.Fatalf("step %d, %q: got %s, and Redis answers %s", step, words, got, want)
		}
	}
}

// sameTTL reports whether two replies to TTL are equivalent. Redis returns -1 for a key without a
// TTL, whereas such a key lasts a day here. On a busy machine, other values may be rounded
// differently.
func sameTTL(got, want string) bool {
	ours, notOurs := strconv.Atoi(got)
	redis, notRedis := strconv.Atoi(want)
	if notOurs != nil || notRedis != nil || redis == -1 {
		return redis == -1 && ours > 86000
	}
	return ours >= 0 && redis >= 0 && max(ours, redis)-min(ours, redis) <= 1
}

// The conditions of EXPIRE count the end that a program has set, as in Redis, and not the one that every lock has here.
func TestRandomConditionsOfExpireCountAsInRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	random := rand.New(rand.NewPCG(53, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	for step := range cases(1_000, 20_000) {
		key, seconds := pick("a", "b"), pick("100", "200", "300", "86400", "0", "x")
		command := pick("SETNX "+key+" 1", "SET "+key+" 1 NX EX 200", "SET "+key+" 1 XX", "GETSET "+key+" 2", "INCR "+key, "RPUSH list-"+key+" x",
			"LPOP list-"+key, "DEL "+key, "TTL "+key, "TTL list-"+key, "PERSIST "+key, "PERSIST list-"+key,
			"EXPIRE "+pick("", "list-")+key+" "+seconds+pick("", " NX", " XX", " gt", " LT", " XX GT", " NX XX", " GT LT", " MORE"))
		if words := strings.ToUpper(command); strings.Contains(words, " GT") || strings.Contains(words, " LT") {
			time.Sleep(2 * time.Millisecond) // otherwise the same end may be later for one server, and not for the other
		}
		want, got := redis.do(command), ours.do(command)
		if got != want && !strings.HasPrefix(command, "PERSIST") && !(strings.HasPrefix(command, "TTL") && sameTTL(got, want)) {
			t.Fatalf("step %d, %s: got %s, and Redis answers %s", step, command, got, want)
		}
	}
}

// The commands of a script see what those before them have done, as in Redis.
func TestRandomCommandsOfAScriptAreAnsweredAsByRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	random := rand.New(rand.NewPCG(53, 4))
	forms := []string{
		"setnx K 1", "set K 2 ex 50", "getset K 3", "get K", "incrby K 1", "ttl K", "persist K", "expire K 100", "expire K 200 NX", "expire K 300 XX", "del K", "exists K",
		"type K", "hset K a 1", "hincrby K a 2", "hdel K a", "hgetall K", "rpush K 1 2", "lpop K 1", "lrange K 0 -1", "sadd K 1", "srem K 1", "zadd K 5 a", "zrem K a", "eval 1 0",
	}
	for step := range cases(500, 20_000) {
		command := []string{"EVAL", `redis.call("del", unpack(KEYS)) local answers = {}
			for i, line in ipairs(ARGV) do
				local words = {}
				for word in line:gmatch("%S+") do words[#words + 1] = word end
				answers[i] = redis.pcall(unpack(words))
			end
			return answers`, "2", "a", "b"}
		for range 2 + random.IntN(10) {
			command = append(command, strings.Replace(forms[random.IntN(len(forms))], "K", []string{"a", "b"}[random.IntN(2)], 1))
		}
		redis.send(command)
		ours.send(command)
		if want, got := redis.receive(), ours.receive(); got != want {
			t.Fatalf("step %d, %q: got %s, and Redis answers %s", step, command[5:], got, want)
		}
	}
}
