package redislua

import "testing"

// FuzzScript checks that no script can cause a panic or run for a long time.
func FuzzScript(f *testing.F) {
	for _, seed := range []string{
		`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`,
		`for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end return #KEYS`,
		`local t = {1, a = "b", [3] = 4} t[t.a] = -t[1] return {t.b, not t, "a" .. 1, unpack(t)}`,
		`local i = 0 while i < 5 do i = i + 1 if i == 3 then break end end return string.sub(ARGV[1], i, -2)`,
		`for i = 3, 1, -1 do redis.pcall("SELECT", i) end return tonumber("0x10") % 3 / 0`,
		`local function f(a, ...) if a then return f(...) end return a, ... end return {f(1, 2), f()}`,
		`local t = {} table.insert(t, 1) t[#t + 1] = 2 for k, v in pairs(t) do table.remove(t, k) end return unpack(t, 1, 3)`,
		`local t = cjson.decode('{"a":[1,null]}') t.b = {pcall(error, t)} return cjson.encode(t)`,
		`local i = 0 repeat i = i + 1 until i > 2 return ("x"):sub(i)`,
		`return redis == redis`, `return {{{}}}`, `local t = {} t[1] = t return t`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		body, err := parseScript(text)
		if err != nil {
			return
		}
		do := func(string, []string) (any, error) { return nil, nil }
		(&Script{body: body}).Run(do, []string{"a", "b"}, []string{"me", "1000"})
	})
}
