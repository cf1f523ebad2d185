package redislua

import "testing"

func TestReleaseScriptsAreRecognized(t *testing.T) {
	for script, want := range map[string]bool{
		"if redis.call('get', KEYS[1]) == ARGV[1]\nthen\n  return redis.call('del', KEYS[1])\nelse\n  return 0\nend":         true,
		`if redis.call("GET",KEYS[1]) == ARGV[1] then return redis.call("DEL",KEYS[1]) end return 0`:                         true,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return -1 end`:                 false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[2]) else return 0 end`:                  false,
		`if redis.call("get", KEYS[1]) ~= ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`:                  false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("unlink", KEYS[1]) else return 0 end`:               false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then redis.call("del", KEYS[1]) end return 0`:                              false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then local a = 1 return redis.call("del", KEYS[1]) else return 0 end`:      false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1], "x") else return 0 end`:             false,
		`if not (redis.call("get", KEYS[1]) == ARGV[1]) then return redis.call("del", KEYS[1]) else return 0 end`:            false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]), 1 else return 0 end`:               false,
		`if redis.call("get", "KEYS[1]") == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`:                false,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) elseif true then return 0 else end`: false,
		`if redis.CALL("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`:                  false,
		`return 0`: false,
		``:         false,
	} {
		if _, err := parseScript(script); err != nil {
			t.Fatal(err)
		}
		if got := releaseScript.MatchString(script); got != want {
			t.Errorf("%s: got %v, want %v", script, got, want)
		}
	}
}
