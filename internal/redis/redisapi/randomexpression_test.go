package redisapi

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// showResults is the start of a script that returns all results of an expression as a string, or
// reports that it failed. It must be followed by the expression and showEnd.
const showResults = `local function show(ok, ...)
	if not ok then return string.find(tostring((...)), "UNSUPPORTED", 1, true) and "unsupported" or "error" end
	local s = ""
	for i = 1, select("#", ...) do
		local v = (select(i, ...))
		if type(v) == "table" then
			s = s .. "{"
			for k = 1, #v do s = s .. (type(v[k]) == "table" and "table" or tostring(v[k])) .. ";" end
			s = s .. "} "
		else
			s = s .. type(v) .. ":" .. (type(v) == "function" and "" or tostring(v)) .. " "
		end
	end
	return s
end
return show(pcall(function() return `

const showEnd = " end))"

// luaForms has the forms of expressions by their kind: N is a number, S a string, I a small index, P a pattern, R a replacement, T a table
// without nil, V any value, and E several values. In a form, each of these letters stands for another expression of its kind.
var luaForms = map[string][]string{
	"N": {"0", "1", "2", "3", "-1", "-2", "0.5", "-3.7", "#S", "(N+N)", "(N- N)", "N*2", "N/2", "N%3", "(0- N)", "math.floor(N)",
		"math.ceil(N)", "math.max(N,N)", "math.min(N,N,N)", "math.fmod(N,3)", "math.abs(N)", "(tonumber(V) or 4)", `tonumber("fF",16)`, "#T", `"7"`, `" 0X1f "`},
	"S": {`""`, `"a"`, `"abc"`, `"a b,c=1"`, `"(x(y)z)"`, `"key_12:34"`, `"aXbXc"`, `"\255"`, "(S .. S)", "(S .. N)", "tostring(N)", "tostring(V==V)", "S:sub(N,N)", "S:sub(N)",
		"S:upper()", "S:reverse()", "S:rep(I)", `string.format("%d|%5.1f|%s|%x|%%",I,N,S,I)`, `string.format("%g|%.3g|%e|%x|%05d|%-4d|%+d|%5.2f|%5s|%-3s|%.1s",N,N,N,N,N,N,N,N,S,S,S)`, "table.concat(T,S)", "(S:gsub(P,R))", "cjson.encode(T)", "string.char(65,I+1)"},
	"I": {"0", "1", "2", "3", "4", "5"},
	"P": {`"%a+"`, `"(%w)(%d*)"`, `"^a"`, `"c$"`, `"[^a-c]"`, `"%f[%w]%w+"`, `"%b()"`, `"()"`, `"(.)%1"`, `"a-"`, `".-b"`, `"[%a_][%w_]*"`, `"%"`, `"[a"`, `"(b"`,
		`"b)"`, `"%1"`, `"^"`, `"$"`, `""`, `"[]]"`, `"[^]]+"`, `"[a-]"`, `"[%a-z]"`, `"%s*(%W+)"`, `"X?b"`, `"b+"`, `"(a*(.)%w(%s*))"`, `"."`, `"%z"`, `"a$b"`, "S"},
	"R": {`"<%0>"`, `"%1"`, `"%2"`, `"%%"`, `"x"`, `"%x"`, "{a=1,b=S}", "function(a,b) return b end", "function(a) return a..a end", "function() end",
		"function() return {} end", "N", "T"},
	"T": {"{}", "{1,2,3}", `{"b","a",S}`, "{V or 0,V or 1}", "{S,N,V or S}", "{N,[I%2]=S}", "{unpack(T)}", "{S:byte(N,N)}", "{x=1,[1]=V or 2}", "{S:find(P)}"},
	"V": {"nil", "true", "false", "N", "tonumber(V)", "S", "T", "(V==V)", "(V~=V)", "(N<N)", "(S<=S)", "(V>V)", "(V and V)", "(V or V)", "not V", "T[I]", "T.x"},
	"E": {"V", "V,V", "S:find(P)", "S:find(P,N)", "S:find(S,N,true)", "S:match(P)", "S:match(P,N)", "S:gsub(P,R)", "S:gsub(P,R,N)", "S:byte(N,N)", "unpack(T)",
		"unpack(T,I,I)", "select(N,V,V,V)", `select("#",V,V)`, "next(T)", "type(V)", "pcall(tonumber,V)", "cjson.decode(cjson.encode(T))",
		"(function(a,...) return ...,a end)(V,V,V)", "(function() local t=T table.insert(t,V or 7) return t end)()", "(function() local t=T table.insert(t,I%(#t+1)+1,V or 7) return t end)()",
		"(function() local t=T return table.remove(t),table.remove(t,I),t end)()", "(function() local t=T table.sort(t) return t end)()",
		"(function() local t,s=T,S for k,v in pairs(t) do s=s..tostring(k) end return s end)()",
		"(function() local s=S for a,b in S:gmatch(P) do s=s..a..tostring(b)..';' end return s end)()",
		"(function() local n=0 for i=I,I,I+1 do n=n+i if n>20 then break end end return n end)()",
		"(function() local t=T local i=#t i,t[i+1]=i+1,V return i,t end)()", "(function() local a a,a=V,V return a end)()", "rawequal(V,V)", "assert(V,S)", "#V", "V .. V", "V+V", "- V"},
}

// randomExpression returns an expression of a kind.
func randomExpression(random *rand.Rand, kind string, depth int) string {
	forms := luaForms[kind]
	if depth > 3 && kind != "E" {
		forms = forms[:3]
	}
	var b strings.Builder
	for _, c := range forms[random.IntN(len(forms))] {
		if _, isKind := luaForms[string(c)]; isKind {
			b.WriteString(randomExpression(random, string(c), depth+1))
		} else {
			b.WriteRune(c)
		}
	}
	if kind == "S" || kind == "T" { // a constant needs them before : and [
		return "(" + b.String() + ")"
	}
	return b.String()
}

// Random expressions have the results that they have in Redis.
func TestRandomExpressionsReturnWhatRedisReturns(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	random := rand.New(rand.NewPCG(71, 4))
	returned := 0
	for i := range cases(2_000, 20_000) {
		expression := randomExpression(random, "E", 0)
		command := []string{"EVAL", showResults + expression + showEnd, "0"}
		ours.send(command)
		got := ours.receive()
		if got == "unsupported" || strings.Contains(got, "more than") { // a limit
			continue
		}
		redis.send(command)
		want := redis.receive()
		if strings.Contains(want, ": 0x") || strings.Contains(want, "userdata") { // an address
			continue
		}
		if got != want {
			t.Fatalf("expression %d: %s\ngot %q, and Redis returns %q", i, expression, got, want)
		}
		if got != "error" {
			returned++
		}
	}
	if returned < 1_000 {
		t.Errorf("only %d expressions returned something", returned)
	}
}
