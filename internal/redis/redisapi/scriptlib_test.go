package redisapi

import (
	"os"
	"strings"
	"testing"
)

// allNames is a script that returns the global variables of scripts and their fields, each with its type.
const allNames = `local all = {}
	local function add(prefix, t)
		for name, v in pairs(t) do
			all[#all + 1] = prefix .. name .. "=" .. type(v)
			if prefix == "" and type(v) == "table" and v ~= _G then add(name .. ".", v) end
		end
	end
	add("", _G)
	return table.concat(all, " ")`

// Scripts have all functions of Redis, but for those that the manual names.
func TestFunctionsOfScriptsAreThoseOfRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	page, err := os.ReadFile("../../../docs/redis-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, missing, _ := strings.Cut(string(page), "\n### Lua scripts\n")
	missing, _, _ = strings.Cut(missing, "\n#")
	found := strings.Fields(redis.eval(allNames))
	if len(found) < 100 {
		t.Fatalf("Redis has only %v", found)
	}
	for _, one := range found {
		name, want, _ := strings.Cut(one, "=")
		module, word, _ := strings.Cut(name, ".")
		if strings.HasPrefix(module, "__") || strings.HasPrefix(word, "_") {
			continue // for Redis itself
		}
		got := ours.eval("return type(" + name + ")")
		documented := strings.Contains(missing, "`"+name+"`") || strings.Contains(missing, "`"+module+"`")
		if rejected := strings.HasPrefix(got, "-UNSUPPORTED"); rejected && !documented || !rejected && got != want {
			t.Errorf("%s: got %s, and Redis has a %s; the manual names it: %v", name, got, want, documented)
		}
	}
}

func TestFunctionsOfScriptsReturnWhatRedisReturns(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	for _, expressions := range []string{
		`(function() math.randomseed(0) return math.random() end)(), math.random(100), math.random(5, 9), math.random(-3, -3)`,
		`math.random() < 1, math.random() ~= math.random()`,
		`(function() math.randomseed(7) return math.random() end)(), math.random(1e9)`,
		`(function() math.randomseed(-1.5) return math.random() end)()`,
		`math.random(0)`,
		`math.random(1, 2, 3)`,
		`math.modf(-1.5)`,
		`math.modf(1/0)`,
		`math.frexp(10)`,
		`math.ldexp(0.5, 3), math.mod(7, 4), math.deg(math.pi), math.rad(90), math.atan2(1, 2), math.cosh(1), math.tan(1), math.asin(1)`,
		`table.maxn({1, 2, [7.5] = 1, x = 9}), table.maxn({})`,
		`table.foreach({5, 6}, function(k, v) if v == 6 then return k end end), table.foreachi({5}, function() end)`,
		`pcall(table.setn, {}, 1) == false`,
		`string.format("%q", 'a\n\r\0"\\b')`,
		`string.format("%i %u %o %c %E %G %5i|%-5u|", 7.9, 8, 8, 65, 1.5, 1e10, 1, 2)`,
		`string.format("%G %g %.3G", 1e-10, 1e20, 1234567)`,
		`string.gfind("a1", "%d")()`,
		`redis.breakpoint(), redis.REPL_ALL, redis.REPL_REPLICA, redis.LOG_WARNING, _VERSION`,
		`select("#", redis.setresp(2)), select("#", redis.set_repl(redis.REPL_ALL)), select("#", redis.log(1, "x"))`,
	} {
		script := `local all = {` + expressions + `} for i = 1, #all do all[i] = tostring(all[i]) end return all`
		want, got := redis.eval(script), ours.eval(script)
		if wantError, gotError := want[0] == '-', got[0] == '-'; wantError != gotError || !gotError && got != want {
			t.Errorf("%s: got %s, and Redis returns %s", expressions, got, want)
		}
	}
}

func TestScriptsCatchTheErrorsThatRedisRaises(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	for _, call := range []string{
		`pcall(function() error({code = 7}) end)`,
		`pcall(function() error({err = "BUSY now"}) end)`,
		`pcall(function() error({err = 7}) end)`,
		`pcall(function() error(redis.error_reply("BUSY now")) end)`,
		`pcall(function() error("x") end)`,
		`pcall(function() error("x", 0) end)`,
		`pcall(function() error("x", 2) end)`,
		`pcall(function() error("x", 3) end)`,
		`pcall(function() error("x", 9) end)`,
		"pcall(function()\nlocal function f()\nerror('x', 2)\nend\nf()\nend)",
		`pcall(function() error("a\nb" .. string.rep("c", 600), 0) end)`,
		`pcall(function() error(7) end)`,
		`pcall(function() error(7, 0) end)`,
		`pcall(function() error(true) end)`,
		`pcall(function() error() end)`,
		`pcall(error, "x")`,
		`pcall(nil)`,
		`pcall(assert, false, "gone")`,
		`pcall(function() assert(false, "gone") end)`,
		`pcall(function() assert(false, nil) end)`,
		`pcall(function() assert(false, {}) end)`,
		`pcall(function() local _, why = pcall(error, {code = 1}) error(why) end)`,
		`pcall(function() pcall(type, 1) error("x") end)`,
		`pcall(function() local _ = {} + 1 end)`,
		`pcall(function() redis.call("incrby", "n", "x") end)`,
		`xpcall(function() error({err = "BUSY now"}) end, function(why) return why end)`,
		`xpcall(function() error({code = 7}) end, function(why) return why.code end)`,
		`xpcall(function() redis.call("incrby", "n", "x") end, function(why) return why.err end)`,
		`xpcall(function() error("x") end, function() error("y") end)`,
	} {
		script := `local ok, why = ` + call + `
			return {tostring(ok), type(why), type(why) == "table" and cjson.encode(why) or tostring(why)}`
		if want, got := redis.eval(script), ours.eval(script); got != want {
			t.Errorf("%s: got %q, and Redis returns %q", call, got, want)
		}
	}
}

func TestStringFormatReturnsWhatRedisReturns(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	const script = `local all = {}
		for _, size in ipairs({"", "4", "12", ".0", ".1", "9.3"}) do
			for _, v in ipairs(VALUES) do all[#all + 1] = string.format("%" .. ARGV[1] .. size .. ARGV[2], v) end
		end
		return table.concat(all, "|")`
	for verbs, values := range map[string]string{
		"sq":     `{"", "ab", "äöü", "a\0b", string.rep("a\0", 60), 1.5}`,
		"c":      `{0, 65, 200}`,
		"diouxX": `{0, 7.9, 255, -1, 2^53, "12"}`,
		"feEgG":  `{0, 1, -1.5, 0.0001234, 123456789, 1e-10, 100000, 1e20}`,
	} {
		for _, verb := range verbs {
			for _, flags := range []string{"", "-", "+", " ", "#", "0", "-0", "+0", "+ ", "#0"} {
				command := []string{"EVAL", strings.Replace(script, "VALUES", values, 1), "0", flags, string(verb)}
				redis.send(command)
				ours.send(command)
				if want, got := redis.receive(), ours.receive(); got != want {
					t.Errorf("%%%s%c:\n  got %q\nRedis %q", flags, verb, got, want)
				}
			}
		}
	}
}
