package redislua

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// runWith runs a script that declares the given number of keys, and for which every command returns
// reply.
func runWith(t *testing.T, text string, keys int, reply any) (any, error) {
	t.Helper()
	var scripts Cache
	script, err := scripts.Load(text)
	if err != nil {
		t.Fatal(err)
	}
	do := func(string, []string) (any, error) { return reply, nil }
	return script.Run(do, slices.Repeat([]string{"job"}, keys), nil)
}

// expectLimit checks that err is a LimitError whose text ends with want.
func expectLimit(t *testing.T, err error, want string) {
	t.Helper()
	if _, limited := errors.AsType[LimitError](err); !limited || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got the error %.120v, want a LimitError that ends with %q", err, want)
	}
}

func TestFirst256DeclaredKeysRaiseTheStepAndMemoryLimits(t *testing.T) {
	for _, test := range []struct{ keys, steps, memory int }{
		{0, 10_000, 1_048_576},
		{1, 11_000, 1_064_960},
		{256, 266_000, 5_242_880},
		{257, 266_000, 5_242_880},
	} {
		t.Run(fmt.Sprint(test.keys, " keys"), func(t *testing.T) {
			_, err := runWith(t, `while true do end`, test.keys, nil)
			expectLimit(t, err, fmt.Sprintf("it takes more than %d steps", test.steps))
			_, err = runWith(t, `while true do string.rep("a", 4096) end`, test.keys, nil)
			expectLimit(t, err, fmt.Sprintf("it takes more than %d bytes of memory", test.memory))
		})
	}
}

const tooManyReplyBytes = "it reads and returns more than 33554432 bytes"

func TestReadsAndResultShareOneLimit(t *testing.T) {
	mebibyte := strings.Repeat("a", 1<<20-64) // an item counts as 64 bytes plus its text
	const script = `local s, t = nil, {}
		for i = 1, %d do s = redis.call("get", "job") end
		for i = 2, %d do t[#t + 1] = s end
		return #t == 0 and s or t`
	for _, test := range []struct {
		reads, returns int
		fits           bool
	}{
		{31, 1, true}, // exactly 32 MiB
		{32, 1, false},
		{1, 31, true},
		{1, 32, false}, // 64 bytes too many, for the array itself
		{17, 17, false},
	} {
		t.Run(fmt.Sprint(test.reads, " and ", test.returns), func(t *testing.T) {
			_, err := runWith(t, fmt.Sprintf(script, test.reads, test.returns), 0, mebibyte)
			if !test.fits {
				expectLimit(t, err, tooManyReplyBytes)
			} else if err != nil {
				t.Errorf("got %v, want no error", err)
			}
		})
	}
}

func TestEveryKindOfReplyCountsAgainstTheLimit(t *testing.T) {
	const (
		read     = `for i = 1, 600 do redis.call("keys", "*") end`
		repeated = `local s, t = ("a"):rep(65000), {} for i = 1, 600 do t[i] = %s end return t`
	)
	for name, test := range map[string]struct {
		script string
		reply  any
	}{
		"read strings":           {read, List{strings.Repeat("a", 65000)}},
		"read nulls":             {read, make(List, 1000)},
		"read nested arrays":     {read, List{"0", slices.Repeat(List{"job"}, 1000)}},
		"caught limit":           {`for i = 1, 600 do redis.pcall("keys", "*") end return 1`, make(List, 1000)},
		"returned strings":       {fmt.Sprintf(repeated, "s"), nil},
		"returned statuses":      {fmt.Sprintf(repeated, "{ok = s}"), nil},
		"returned errors":        {fmt.Sprintf(repeated, "{err = s}"), nil},
		"returned shared tables": {`local t = {} for i = 1, 40 do t = {t, t} end return t`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := runWith(t, test.script, 0, test.reply)
			expectLimit(t, err, tooManyReplyBytes)
		})
	}
}

// With the step limit of 256 keys, each of these loops could retain hundreds of megabytes.
func TestRetainedErrorsAndVariablesCountAgainstTheMemoryLimit(t *testing.T) {
	const script = `local s, t = ("a"):rep(60000), {} for i = 1, 1000 do %s end`
	for name, body := range map[string]string{
		"error replies":      `t[i] = redis.error_reply(s)`,
		"caught errors":      `t[i] = {pcall(function() return ` + strings.Repeat("x", 10_000) + ` end)}`,
		"captured variables": `local ` + strings.Repeat("x, ", 1000) + `x t[i] = function() end`,
	} {
		t.Run(name, func(t *testing.T) {
			_, err := runWith(t, fmt.Sprintf(script, body), 256, nil)
			expectLimit(t, err, "bytes of memory")
		})
	}
}

func TestScriptCannotReturnAfterCatchingTheStepLimit(t *testing.T) {
	_, err := runWith(t, `return pcall(function() while true do end end)`, 0, nil)
	expectLimit(t, err, "it takes more than 10000 steps")
}

// The replies have the largest sizes that the server permits: 10,000 keys of 512 bytes, and values
// and structures of 1,024 bytes.
func TestOrdinaryScriptsStayWithinTheLimits(t *testing.T) {
	listing := slices.Repeat(List{strings.Repeat("k", 512)}, 10_000)
	values := slices.Repeat(List{strings.Repeat("v", 1024)}, 10_000)
	hash := slices.Repeat(List{"ab", "1"}, 200)
	for name, test := range map[string]struct {
		script string
		keys   int
		reply  any
	}{
		"count a listing":  {`return #redis.call("keys", "*")`, 0, listing},
		"read many values": {`return #redis.call("mget", unpack(KEYS))`, 10_000, values},
		"read many hashes": {`for i = 1, #KEYS do redis.call("hgetall", KEYS[i]) end return 1`, 900, hash},
		"return hashes":    {`local t = {} for i = 1, #KEYS do t[i] = redis.call("hgetall", KEYS[i]) end return t`, 20, hash},
		"catch errors":     {`for i = 1, 700 do pcall(function() return i + {} end) end return 1`, 0, nil},
		"define functions": {`for i = 1, 1000 do local a, b, c local f = function() return i end end return 1`, 0, nil},
	} {
		if _, err := runWith(t, test.script, test.keys, test.reply); err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	}
}

func TestScriptCanReturnTheLargestListingWithItsValues(t *testing.T) {
	var scripts Cache
	script, err := scripts.Load(`local all = redis.call("KEYS", "*") return {all, redis.call("MGET", unpack(all))}`)
	if err != nil {
		t.Fatal(err)
	}
	replies := map[string]List{
		"KEYS": slices.Repeat(List{strings.Repeat("k", 512)}, 10_000),
		"MGET": slices.Repeat(List{strings.Repeat("v", 1024)}, 10_000),
	}
	result, err := script.Run(func(name string, _ []string) (any, error) { return replies[name], nil }, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range result.(List) {
		if got := len(part.(List)); got != 10_000 {
			t.Errorf("array %d has %d items, want 10000", i, got)
		}
	}
}
