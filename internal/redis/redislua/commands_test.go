package redislua

import (
	"slices"
	"testing"
)

func TestCommandsAreListedOnlyIfTheSourceShowsAll(t *testing.T) {
	for source, want := range map[string][]string{
		`return redis.call("exists", KEYS[1])`:                                             {"EXISTS"},
		"#!lua\nredis.pcall('Get', 'a') -- redis.call('del')\nreturn redis.call[[time]]":   nil,
		"#!lua\nredis.pcall('Get', 'a') -- redis.call('del')\nreturn redis.call([[time]])": {"GET", "TIME"},
		`return redis.call("get", redis.call("lpop", "q")) or redis.status_reply("none")`:  {"GET", "LPOP"},
		`redis.call("get", "a") redis.call(ARGV[1], "a")`:                                  nil,
		`redis.call("get" .. "del", "a")`:                                                  nil,
		`redis.call("get", "a") local call = redis.call; call("del", "a")`:                 nil,
		`redis.call("get", "a") local r = redis; r.call("del", "a")`:                       nil,
		`redis.call("get", "a") redis["call"]("del", "a")`:                                 nil,
	} {
		script, err := new(Cache).Load(source)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(script.Commands, want) {
			t.Errorf("%s: got %q, want %q", source, script.Commands, want)
		}
	}
}
