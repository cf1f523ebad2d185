package redisapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// eval runs script. words are its keys, then "|", then its arguments.
func (c *testClient) eval(script string, words ...string) string {
	c.t.Helper()
	keys := 0
	command := []string{"EVAL", script, ""}
	for i, word := range words {
		if word == "|" {
			keys = i
			continue
		}
		command = append(command, word)
	}
	command[2] = string(rune('0' + keys))
	c.send(command)
	return c.receive()
}

func TestScriptsOfLibraries(t *testing.T) {
	const (
		release = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`
		redsync = `local val = redis.call("GET", KEYS[1])
			if val == ARGV[1] then return redis.call("DEL", KEYS[1]) elseif val == false then return -1 else return 0 end`
		spring = `if 'OK' == redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]).ok then return true end return false`
		renew  = `local who = redis.call('GET', KEYS[1])
			if who == ARGV[1] then redis.call('PEXPIRE', KEYS[1], ARGV[2]) return true
			elseif not who then redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) return true end
			return false`
		redisPy = `local token = redis.call('get', KEYS[1])
			if not token or token ~= ARGV[1] then return 0 end
			local expiration = redis.call('pttl', KEYS[1])
			if not expiration then expiration = 0 end
			if expiration < 0 then return 0 end
			local newttl = ARGV[2]
			if ARGV[3] == "0" then newttl = ARGV[2] + expiration end
			redis.call('pexpire', KEYS[1], newttl)
			return 1`
		several = `for i, key in ipairs(KEYS) do if redis.call("exists", key) == 1 then return 0 end end
			for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end return #KEYS`
		releaseAll = `local count = 0 for i, key in ipairs(KEYS) do
			if redis.pcall("get", key) == ARGV[1] then redis.pcall("del", key) count = count + 1 end end return count`
		look = `if redis.call("get", KEYS[1]) == ARGV[1] then return {ARGV[1], redis.call("type", KEYS[1])} end return {err = "gone"}`
		shut = `redis.pcall("SELECT", tonumber(ARGV[1])) return redis.call("SET", KEYS[1], "x", "NX", "PX", 9000)`
	)
	c := dial(t, serve(t, newMemory(t), Options{}))
	for i, step := range []struct {
		script string
		words  string
		want   string
	}{
		{renew, "a | me 30000", "1"},
		{renew, "a | you 30000", "(nil)"},
		{renew, "a | me 60000", "1"},
		{release, "a | you", "0"},
		{redsync, "a | you", "0"},
		{redisPy, "a | me 1000 0", "1"},
		{look, "a | me", "[me +string]"},
		{look, "a | you", "-gone"},
		{redsync, "a | me", "1"},
		{redsync, "a | me", "-1"},
		{several, "a b c | me 30000", "3"},
		{several, "c d | you 30000", "0"},
		{releaseAll, "a b c d | you", "0"},
		{releaseAll, "a b c d | me", "3"},
		{shut, "a | 1", "+OK"},
		{shut, "a | 0", "+OK"},
		{shut, "a | 0", "(nil)"},
		{spring, "b | me 30000", "1"},
		{spring, "b | me 30000", "-ERR script, line 1: attempt to index a boolean value"},
	} {
		if got := c.eval(step.script, strings.Fields(step.words)...); got != step.want {
			t.Errorf("step %d, %s: got %s, want %s", i+1, step.words, got, step.want)
		}
	}
}

// The coming release of redislock takes locks like this: with MSETNX, or with MSET if the values begin with its token.
func TestScriptWithFunctions(t *testing.T) {
	script, err := os.ReadFile(filepath.Join("testdata", "clients", "redislock.lua"))
	if err != nil {
		t.Fatal(err)
	}
	c := dial(t, serve(t, newMemory(t), Options{}))
	for i, step := range []struct{ words, want string }{
		{"a b | token1:host 6 20000", "+OK"},
		{"b c | token2:host 6 20000", "(nil)"},
		{"a b | token1:other 6 40000", "+OK"},
		{"a c | token1:other 6 40000", "(nil)"},
	} {
		if got := c.eval(string(script), strings.Fields(step.words)...); got != step.want {
			t.Errorf("step %d, %s: got %s, want %s", i+1, step.words, got, step.want)
		}
	}
	c.expect("MGET a b c", "[token1:other token1:other (nil)]")
	c.expect("TTL b", "40")
}

// Laravel limits how many run at the same time with one key for each of them.
func TestScriptTakesTheFirstFreeKey(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	const take = `for i, owner in pairs(redis.call("mget", unpack(KEYS))) do
		if not owner then redis.call("set", KEYS[i], ARGV[1], "EX", 60) return KEYS[i] end
	end`
	for _, step := range []struct{ owner, want string }{{"a", "slot1"}, {"b", "slot2"}, {"c", "(nil)"}} {
		if got := c.eval(take, "slot1", "slot2", "|", step.owner); got != step.want {
			t.Errorf("%s: got %s, want %s", step.owner, got, step.want)
		}
	}
	c.expect("MGET slot1 slot3 slot2", "[a (nil) b]")
}

func TestScriptIsKnownByItsHash(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		EVALSHA 4e6d8fc8bb01276962cce5371fa795a7763657ae 0 → -NOSCRIPT No matching script. Please use EVAL.
		SCRIPT LOAD return → 63143b6f8007b98c53ca2149822777b3566f9241
		SCRIPT EXISTS x 63143b6f8007b98c53ca2149822777b3566f9241 → [0 1]
		EVALSHA 63143B6F8007B98C53CA2149822777B3566F9241 0 → (nil)
		SCRIPT FLUSH → +OK
		SCRIPT EXISTS 63143b6f8007b98c53ca2149822777b3566f9241 → [0]`)
}
