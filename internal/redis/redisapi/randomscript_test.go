package redisapi

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// writer generates random scripts. It uses few variable names, so that many variables are shadowed.
type writer struct {
	*rand.Rand
	depth int
}

func (w *writer) pick(from ...string) string { return from[w.IntN(len(from))] }

func (w *writer) variable() string { return w.pick("a", "b", "c") }

func (w *writer) block() string {
	w.depth++
	defer func() { w.depth-- }()
	var b strings.Builder
	for range 1 + w.IntN(4) {
		b.WriteString(w.statement() + " ")
	}
	return b.String()
}

// body returns the beginning of a function. It changes no outer variables: an operator reads its first operand, if that is a
// variable, after a call in the second one.
func (w *writer) body() string { return "local a, b, c = a, b, c " + w.block() }

func (w *writer) statement() string {
	if w.depth > 3 {
		return w.variable() + " = " + w.expression()
	}
	switch w.IntN(14) {
	case 0, 1:
		return "local " + w.variable() + " = " + w.expression()
	case 2:
		return "local " + w.variable() + ", " + w.variable() + " = " + w.expressions()
	case 3, 4:
		return w.variable() + " = " + w.expression()
	case 5:
		return "if " + w.expression() + " then " + w.block() + "else " + w.block() + "end"
	case 6:
		return "for " + w.variable() + " = 1, 3 do " + w.block() + "end"
	case 7:
		return "for " + w.variable() + ", " + w.variable() + " in " + w.pick("ipairs", "pairs") + "({unpack(t)}) do " + w.block() + "end"
	case 8, 9:
		return "local function " + w.pick("f", "g") + "(" + w.pick("a", "b, a", "c, ...", "...") + ") " + w.body() + "return " + w.expressions() + " end"
	case 10:
		return "t[#t + 1] = " + w.pick("1", "'x'", "#t")
	case 11:
		return w.pick("table.insert(t, 'y')", "table.insert(t, 1, 'z')", "table.remove(t)", "table.remove(t, 1)", "t[#t] = nil", "t.x = 1")
	case 12:
		return "do local n = 0 repeat n = n + 1 local done = n > 2 " + w.statement() + " until done end"
	}
	return "do " + w.block() + "end"
}

func (w *writer) expressions() string {
	all := make([]string, 1+w.IntN(3))
	for i := range all {
		all[i] = w.expression()
	}
	return strings.Join(all, ", ")
}

func (w *writer) expression() string {
	w.depth++
	if w.depth > 5 {
		w.depth--
		return w.pick("1", "2", "'s'", w.variable())
	}
	defer func() { w.depth-- }()
	switch w.IntN(17) {
	case 0, 1, 2:
		return w.variable()
	case 3:
		return w.pick("0", "1", "2.5", "'s'", "'10'", "nil", "true", "false")
	case 4:
		return w.expression() + w.pick(" + ", " - ", " * ", " % ", " == ", " ~= ", " < ", " .. ", " and ", " or ") + w.expression()
	case 5:
		return "(" + w.expression() + ")"
	case 6, 7:
		return w.pick("f", "g") + "(" + w.expressions() + ")"
	case 8:
		return "(" + w.pick("f", "g") + "(" + w.expression() + "))"
	case 9:
		return w.pick("#t", "t[1]", "t[#t]", "not a", "-b", "t.x")
	case 10:
		return "select('#', " + w.expressions() + ")"
	case 11:
		return "#{" + w.pick("1", "2, 's'", "f(1)", "(f(1))", "1, g(2, 3)") + "}"
	case 12:
		return "(function(a) " + w.body() + "return " + w.expressions() + " end)(" + w.expressions() + ")"
	case 13:
		return "tostring(" + w.expression() + ")"
	case 14:
		return w.pick("table.concat(t, '-')", "('abc'):sub(2)", "string.format('%s/%d', 'a', 7)", "unpack(t)", "select(2, unpack(t))", "type(a)")
	case 15:
		return w.pick("assert(a, 's')", "(assert(b))", "select(-1, 1, 2)", "string.rep(tostring(a), 2)", "('abc'):byte(-2)", "('abc'):byte(1, 2)", "string.char(65, 66)",
			"('abc'):reverse()", "tonumber('ff', 16)", "tonumber('z', 10)", "math.fmod(-7, 3)", "math.pow(2, 3)", "math.huge", "rawequal(a, b)", "#('x'):rep(0)")
	}
	return w.pick("1", "2", "3")
}

// pattern generates a random Lua pattern, which may be invalid.
func (w *writer) pattern() string {
	var b strings.Builder
	b.WriteString(w.pick("", "", "", "^"))
	for range 1 + w.IntN(5) {
		b.WriteString(w.pick("a", "b", ".", "%a", "%d", "%S", "%w", "%p", "%x", "[ab]", "[^b]", "[%d-]", "[a-c1]", "[]]", "%%", "%-", "(", ")", "()", "%1", "%b()", "%f[%a]", "$", "[", "%"))
		b.WriteString(w.pick("", "", "", "*", "+", "-", "?"))
	}
	return b.String() + w.pick("", "", "$")
}

func TestRandomPatternsMatchAsInRedis(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	w := &writer{Rand: rand.New(rand.NewPCG(53, 3))}
	scripts := []string{
		`return {string.find(ARGV[1], ARGV[2], tonumber(ARGV[3]))}`,
		`return {string.match(ARGV[1], ARGV[2])}`,
		`return {string.gsub(ARGV[1], ARGV[2], "<%0%1>")}`,
		`return {string.gsub(ARGV[1], ARGV[2], {a = "x", b = 7}, 2)}`,
		`return {string.gsub(ARGV[1], ARGV[2], function(a, b) if b then return b end end)}`,
		`local t = {} for a, b in string.gmatch(ARGV[1], ARGV[2]) do t[#t + 1] = a t[#t + 1] = b end table.sort(t, function(a, b) return tostring(a) > tostring(b) end) return t`,
	}
	matched := 0
	for i := range cases(3_000, 50_000) {
		var text strings.Builder
		for range w.IntN(8) {
			text.WriteString(w.pick("a", "b", "c", "1", "-", "(", ")", " ", "]", "%"))
		}
		command := []string{"EVAL", scripts[w.IntN(len(scripts))], "0", text.String(), w.pattern(), w.pick("1", "2", "-1", "9")}
		redis.send(command)
		ours.send(command)
		want, got := redis.receive(), ours.receive()
		if strings.HasPrefix(got, "-UNSUPPORTED") {
			continue
		}
		if gotError, wantError := strings.HasPrefix(got, "-"), strings.HasPrefix(want, "-"); gotError != wantError || !gotError && got != want {
			t.Fatalf("pattern %d, %q: got %s, and Redis returns %s", i, command[1:], got, want)
		} else if !gotError && got != "[]" {
			matched++
		}
	}
	if matched < 500 {
		t.Errorf("only %d patterns matched", matched)
	}
}

// Random scripts return what they return in Redis, or fail in both.
func TestRandomScriptsReturnWhatRedisReturns(t *testing.T) {
	redis, ours := dialRedis(t), dial(t, serve(t, newMemory(t), Options{}))
	w := &writer{Rand: rand.New(rand.NewPCG(38, 2))}
	returned := 0
	for i := range cases(1_000, 15_000) {
		script := "local t = {1, 'u'} local a, b, c = 1, 's' local function f(x) return x, 7 end local function g(...) return ... end " +
			w.block() + "return {tostring(a), tostring(b), tostring(c), #t, tostring(t[1]), " + w.expressions() + "}"
		command := []string{"EVAL", script, "0"}
		ours.send(command)
		got := ours.receive()
		if strings.Contains(got, "more than") { // a limit
			continue
		}
		redis.send(command)
		want := redis.receive()
		if strings.Contains(got+want, "0x") || strings.Contains(got+want, "table:") {
			continue // an address
		}
		if gotError, wantError := strings.HasPrefix(got, "-"), strings.HasPrefix(want, "-"); gotError != wantError || !gotError && got != want {
			t.Fatalf("script %d: %s\ngot %s, and Redis returns %s", i, script, got, want)
		} else if !gotError {
			returned++
		}
	}
	if returned < 300 {
		t.Errorf("only %d scripts returned something", returned)
	}
}
