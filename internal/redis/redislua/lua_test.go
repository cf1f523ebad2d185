package redislua

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// run runs a script without keys, for which every command is unknown, and returns its result as redis-cli would show it.
func run(text string) string {
	var scripts Cache
	script, err := scripts.Load(text)
	if err != nil {
		return shownReply(err)
	}
	unknown := func(name string, _ []string) (any, error) { return nil, Errorf("unknown command '%s'", name) }
	result, err := script.Run(unknown, nil, nil)
	if err != nil {
		return shownReply(err)
	}
	return shownReply(result)
}

func shownReply(r any) string {
	switch r := r.(type) {
	case nil:
		return "(nil)"
	case error:
		return "-" + r.Error()
	case Status:
		return "+" + string(r)
	case List:
		all := make([]string, len(r))
		for i, one := range r {
			all[i] = shownReply(one)
		}
		return "[" + strings.Join(all, " ") + "]"
	}
	return fmt.Sprint(r)
}

func TestLua(t *testing.T) {
	for script, want := range map[string]string{
		`return {ipairs({}) == ipairs({}) and 1 or 2, type(rawget({}, pairs({})))}`: "[2 nil]",
		`return 3.99`:                                "3",
		`return -3.99`:                               "-3",
		`return {1, 'two', true, false, 5}`:          "[1 two 1 (nil) 5]",
		`return {1, nil, 3}`:                         "[1]",
		`return redis.status_reply("FINE")`:          "+FINE",
		`return redis.error_reply("BAD it is")`:      "-BAD it is",
		`return ("x"):dump()`:                        "-UNSUPPORTED script, line 1: the method 'dump' of a string is not supported here: write the script without it",
		`return string.dump()`:                       "-UNSUPPORTED script, line 1: string.dump is not supported here: write the script without it",
		`return cmsgpack.pack({})`:                   "-UNSUPPORTED script, line 1: cmsgpack is not supported here: write the script without it",
		`return missing`:                             "-ERR script, line 1: Script attempted to access nonexistent global variable 'missing'",
		`x = 1`:                                      "-ERR script, line 1: Script attempted to create global variable 'x'",
		`function f() end`:                           "-ERR script, line 1: Script attempted to create global variable 'f'",
		"local a = 1\nreturn a + {}":                 "-ERR script, line 2: attempt to perform arithmetic on a table value",
		`return redis.call("HSET", "a", "b", "c")`:   "-ERR unknown command 'HSET'",
		`return redis.pcall("HSET", "a").err ~= nil`: "1",
		`if`:                                  "-ERR Error compiling script…",
		`for k in 1 do end`:                   "-UNSUPPORTED script, line 1: 'for … in' without ipairs, pairs or string.gmatch is not supported here…",
		`return "10" + 5`:                     "15",
		`return "10" == 10`:                   "(nil)",
		`return 10 .. ""`:                     "10",
		`return 7 % 4 + 2 ^ 3 - 6 / 3 * 2`:    "7",
		`return string.sub("abcdef", -3, -2)`: "de",
		`local s = 0 for i = 10, 1, -3 do s = s + i end return s`:                          "22",
		`local i = 0 while true do i = i + 1 if i > 9 then break end end return i`:         "10",
		`local t = {} t[1] = "a" t.b = "c" return {t[1], t.b, #t}`:                         "[a c 1]",
		`local a, b = unpack({1, 2}) return {a, b, math.floor(2.7), tonumber("x") == nil}`: "[1 2 2 1]",
	} {
		got := run(script)
		begin, open := strings.CutSuffix(want, "…")
		if got != want && !(open && strings.HasPrefix(got, begin)) {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestFunctionsOfScripts(t *testing.T) {
	for script, want := range map[string]string{
		`local function f(a, b) return b, a end return {f(1, 2)}`:                                  "[2 1]",
		`local function f(a, b) return b, a end return {f(1, 2), f(3, 4)}`:                         "[2 4 3]",
		`local function f(a, b) return b, a end return {(f(1, 2))}`:                                "[2]",
		`local function f() end return {f(), 1}`:                                                   "[]",
		`local function f() end return {1, f()}`:                                                   "[1]",
		`local function f() return 1, 2 end if f() == 1 then return f() + 1 end`:                   "2",
		`local function f(n) if n < 2 then return 1 end return n * f(n - 1) end return f(5)`:       "120",
		`local function f(...) local a, b = ... return #{...}, a, b end return {f("x", "y", "z")}`: "[3 x y]",
		`return {1, ...}`: "[1]",
		`local n = 0 local function count() n = n + 1 return n end count() count() return n`:         "2",
		`local x = 1 local function f() return x end local x = 2 return f()`:                         "1",
		`local y = 1 do local function f() return y end local y = 2 return f() end`:                  "1",
		`local fs = {} for i = 1, 3 do fs[i] = function() return i end end return fs[1]() + fs[3]()`: "4",
		`local t = {} function t.f(a) return a end return t.f(7)`:                                    "7",
		`local f function f() return 8 end return f()`:                                               "8",
		`local function f() for i = 1, 5 do if i == 3 then return i end end end return f()`:          "3",
		"local function f()\nreturn 1 + {}\nend\nreturn f()":                                         "-ERR script, line 2: attempt to perform arithmetic on a table value",
		"local function f()\nreturn 1\nend\nreturn f() + {}":                                         "-ERR script, line 4: attempt to perform arithmetic on a table value",
		`local function f() return f() end return f()`:                                               "-UNSUPPORTED script, line 1: it is nested more than 100 deep",
		`local i = 0 repeat i = i + 1 local done = i > 4 until done return i`:                        "5",
		`return {pcall(function(a) return a, 2 end, 1)}`:                                             "[1 1 2]",
		`local ok, why = pcall(error, "x") return {ok == false, why}`:                                "[1 x]",
		`return ("abc"):sub(2):upper()`:                                                              "BC",
	} {
		if got := run(script); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestOrderOfEvaluation(t *testing.T) {
	for script, want := range map[string]string{
		`local i, t = 3, {} i, t[i] = i + 1, 20 return {i, t[3], t[4]}`:                            "[4 20]",
		`local t = {1, 2} t[1], t[2] = t[2], t[1] return t`:                                        "[2 1]",
		`local n = 0 local function f() n = n + 1 return n end local t = {[f()] = f()} return t`:   "[2]",
		`local n = 0 local function f() n = n + 1 return n end local t = {} t[f()] = f() return t`: "[2]",
	} {
		if got := run(script); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestScriptGoesOnAfterAnError(t *testing.T) {
	for script, want := range map[string]string{
		"return (pcall(function()\nerror()\nend)) + 1": "-ERR script, line 1: attempt to perform arithmetic on a boolean value",
		"return (function()\nlocal a\nend)() + 1":      "-ERR script, line 1: attempt to perform arithmetic on a nil value",

		`local function endless() return endless() end
		for i = 1, 30 do pcall(endless) end
		local function f(n) return n == 0 and 6 or f(n - 1) end
		return f(28)`: "6",
	} {
		if got := run(script); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestAssert(t *testing.T) {
	for script, want := range map[string]string{
		`return {assert(1, "x"), assert(2)}`:     "[1 2]",
		`assert(redis.sha1hex("") == "x", "no")`: "-ERR script, line 1: no",
		`assert(nil)`:                            "-ERR script, line 1: assertion failed!",
		`assert()`:                               "-ERR script, line 1: bad argument: a value is needed",
		`return {pcall(assert, false, "gone")}`:  "[(nil) gone]",
		`return {xpcall(function() error("x") end, function(why) return #why > 1 end)}`:      "[(nil) 1]",
		`return {xpcall(function() return 1, 2 end, function() end)}`:                        "[1 1 2]",
		`local t = rawset({}, "a", 1) return {rawget(t, "a"), rawequal(t, t), rawget(t, 1)}`: "[1 1]",
	} {
		if got := run(script); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestTables(t *testing.T) {
	for script, want := range map[string]string{
		`local t = {} table.insert(t, "a") t[#t + 1] = "b" table.insert(t, 1, "c") return t`:                          "[c a b]",
		`local t = {"a", "b", "c"} return {table.remove(t, 1), table.remove(t), #t, table.remove({})}`:                "[a c 1]",
		`return table.concat({1, "b", 3}, "-")`:                                                                       "1-b-3",
		`local t = {1, 2, 3} return {table.concat(t, "-", 2), table.concat(t, "", 2, 2), table.concat(t, "-", 3, 2)}`: "[2-3 2 ]",
		`return table.concat({1}, "-", 1, 2)`:                                                                         "-ERR script, line 1: invalid value (nil) at index 2 in table for 'concat'",
		`return {unpack({1, 2, 3, 4}, 2, 3)}`:                                                                         "[2 3]",
		`return {unpack({1, 2, 3, 4}, 3)}`:                                                                            "[3 4]",
		`return select("#", unpack({}, 2^53, 2^53))`:                                                                  "1",
		`return unpack({}, 1/0, 1/0)`:                                                                                 "-ERR script, line 1: too many results to unpack",
		`return {("abc"):find("b", 0/0), ("abc"):match("[b]", 0/0)}`:                                                  "[2 b]",
		`return {unpack({}, 1, 1e9)}`:                                                                                 "-ERR script, line 1: too many results to unpack",
		`local t = {} t[3] = "c" t[1] = "a" t[2] = "b" return t`:                                                      "[a b c]",
		`local t = {} t[2] = "b" t[1] = "a" t[2] = nil return {#t, t[2] == nil}`:                                      "[1 1]",
		`local t = {1, nil, 3} t[3] = nil return #t`:                                                                  "1",
		`local t = {} t[nil] = 1`:                                                                                     "-ERR script, line 1: table index is nil",
		`local s = "" for k, v in pairs({"x", b = 2, a = 1}) do s = s .. k .. v end return s`:                         "1xa1b2",
		`return cjson.encode({1, "a/b\"\n", true, 1.5, cjson.null, {}, {b = 1, a = {2}}})`:                            `[1,"a\/b\"\n",true,1.5,null,{},{"a":[2],"b":1}]`,
		`local t = cjson.decode('{"a":[1,{"b":null}]}') return {t.a[1], t.a[2].b == cjson.null, #t.a}`:                "[1 1 2]",
		`return cjson.decode("[1")`:                                                                                   "-ERR script, line 1: cjson.decode: unexpected end of JSON input",
		`return cjson.decode("1 2")`:                                                                                  "-ERR script, line 1: cjson.decode: invalid character '2' after top-level value",
		`local t = {} t[1] = t return cjson.encode(t)`:                                                                "-ERR script, line 1: Cannot serialise, excessive nesting (101)",
		`return cjson.encode(redis.call)`:                                                                             "-ERR script, line 1: Cannot serialise function: type not supported",
		`return "fence-" .. 1797965784326401`:                                                                         "fence-1797965784326401",
		`return {next({}) == nil, next({7})}`:                                                                         "[1 1 7]",
		`return {select("#", 1, nil), select(2, "a", "b", "c")}`:                                                      "[2 b c]",
		`return string.format("%05.1f %d %s %% %x", 1.25, "7", "a", 255)`:                                             "001.2 7 a % ff",
		`return select(0/0, 1)`:                                                                                       "-ERR script, line 1: bad argument to 'select'",
		`return string.rep("a", 0/0)`:                                                                                 "-UNSUPPORTED script, line 1: a string of more than 65536 bytes",
		`return string.format("%d", "x")`:                                                                             "-UNSUPPORTED script, line 1: string.format with %d for a string value is not supported here: write the script without it",
		`return string.format("%999d", 1)`:                                                                            "-UNSUPPORTED script, line 1: string.format with % for a number value is not supported here: write the script without it",
		`return string.format("%g %x", 0.1 + 0.2, -1)`:                                                                "0.3 ffffffffffffffff",
		`return {("abcde"):sub(-3.7), ("abcde"):sub(2, nil)}`:                                                         "[cde bcde]",
		`return {select("#", next({})), {7, [1] = 8}, {[1] = 8, 7, 6}}`:                                               "[1 [7] [7 6]]",
		`local t = {"a", "b"} table.remove(t, nil) table.insert(t, 1.5, "c") return t`:                                "[c a]",
		`return cjson.decode('"\255"')`:                                                                               "-UNSUPPORTED script, line 1: cjson.decode with bytes that are not valid UTF-8 is not supported here: write the script without it",
		`redis.log(redis.LOG_WARNING, "x") return 1 / 0`:                                                              "-9223372036854775808",
		`return 1 / 0 .. ""`:                                                                                          "inf",
	} {
		if got := run(script); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestScriptsAreBounded(t *testing.T) {
	for script, want := range map[string]string{
		`while true do end`:                                                   "takes more than 10000 steps",
		`for i = 1, 1e18 do end`:                                              "takes more than 10000 steps",
		`local s = "xxxxxxxx" while true do s = s .. s end`:                   "a string of more than",
		`local t = {} while true do t[#t + 1] = t end`:                        "takes more than",
		`local s = string.rep("a", 65000) return s:find("a*a*a*b")`:           "takes more than 10000 steps",
		`local s = string.rep("(", 65000) return s:find("%b()")`:              "takes more than 10000 steps",
		`local s = string.rep("a", 65000) for i = 1, 5000 do s:find("b") end`: "takes more than 10000 steps",
		"return " + strings.Repeat("(", 500) + "1" + strings.Repeat(")", 500): "", // parentheses are nothing
		"return " + strings.Repeat("not ", 500) + "1":                         "nested more than",
		"--" + strings.Repeat("x", maxScript):                                 "at most",

		`local t = {("a"):rep(9000):byte(1, -1)} while true do table.foreachi(t, rawequal) end`:                   "takes more than 10000 steps",
		`return string.rep("a", 65000):find(string.rep("a", 30000) .. "b.")`:                                      "takes more than 10000 steps",
		`return string.rep("a", 65000):find("[" .. string.rep("b", 65000) .. "a]*")`:                              "takes more than 10000 steps",
		`return string.rep("a ", 200):find(string.rep("%f[a]", 10000) .. "b")`:                                    "takes more than 10000 steps",
		`return string.rep("a", 60000):gsub(".*", string.rep("%0", 5000))`:                                        "a string of more than",
		`local t, l = {[string.rep("a", 60000)] = {}}, {} for i = 1, 1000 do l[i] = t end return cjson.encode(l)`: "a string of more than",
	} {
		began := time.Now()
		if got := run(script); !strings.Contains(got, want) || want != "" && !strings.HasPrefix(got, "-UNSUPPORTED ") {
			t.Errorf("%.40s: got %s", script, got)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("%.40s: took %v", script, took)
		}
	}
}

func TestScriptCanSplitManyKeyNamesWithAPattern(t *testing.T) {
	const script = `local found = 0
		for i = 1, 100 do
			local kind = ("FileStoreManager:paths:write:0cc175b9c0f1b6a831c399e269772661"):match("(%a+):(%w+)$")
			if kind == "write" then found = found + 1 end
		end
		return found`
	if got := run(script); got != "100" {
		t.Errorf("got %s, want 100", got)
	}
}
