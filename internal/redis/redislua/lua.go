package redislua

import (
	"maps"
	"math"
	"strconv"
	"strings"
)

// library holds the global variables of scripts, except KEYS and ARGV.
var library map[string]value

// module is a named group of library functions and constants, such as redis or math.
type module struct {
	name      string
	functions map[string]value
}

func init() { // assigned here to avoid an initialization cycle through the evaluator
	library = map[string]value{
		"redis":    newModule("redis", redisFunctions),
		"string":   newModule("string", stringFunctions),
		"math":     newModule("math", mathFunctions),
		"table":    newModule("table", tableFunctions),
		"cjson":    newModule("cjson", jsonFunctions),
		"tonumber": &function{needsValue(tonumber)},
		"tostring": &function{needsValue(tostring)},
		"type":     &function{needsValue(typeOfValue)},
		"ipairs":   &function{ipairs},
		"pairs":    &function{pairs},
		"unpack":   &function{unpack},
		"assert":   &function{assert},
		"error":    &function{raise},
		"pcall":    &function{pcall},
		"xpcall":   &function{xpcall},
		"next":     &function{next},
		"select":   &function{selectArguments},
		"rawequal": &function{func(_ *evaluator, args []value) value { return at(args, 0) == at(args, 1) }},
		"rawget":   &function{rawGet},
		"rawset":   &function{rawSet},
	}
	library["cjson"].(*module).functions["null"] = null{}
	library["math"].(*module).functions["huge"] = math.Inf(1)
	library["math"].(*module).functions["pi"] = math.Pi
	library["_VERSION"] = "Lua 5.1"
	maps.Copy(library["redis"].(*module).functions, redisConstants)
}

// unsupportedGlobals lists the globals that Redis provides but this package does not.
var unsupportedGlobals = map[string]bool{
	"bit": true, "cmsgpack": true, "collectgarbage": true, "coroutine": true, "gcinfo": true, "getmetatable": true, "load": true,
	"loadstring": true, "os": true, "setmetatable": true, "struct": true, "_G": true,
}

func newModule(name string, functions map[string]call) *module {
	m := &module{name, map[string]value{}}
	for word, call := range functions {
		m.functions[word] = &function{call}
	}
	return m
}

// needsValue wraps a library function so that it fails if it is called without arguments. An
// explicit nil counts as an argument.
func needsValue(run call) call {
	return func(e *evaluator, args []value) value {
		e.check(len(args) > 0, "bad argument: a value is needed")
		return run(e, args)
	}
}

func (e *evaluator) text(arg value) string {
	text, isText := toText(arg)
	e.check(isText, "bad argument: a string is needed")
	return text
}

func (e *evaluator) number(arg value) float64 {
	n, isNumber := toNumber(arg)
	e.check(isNumber, "bad argument: a number is needed")
	return n
}

func (e *evaluator) integer(arg value) float64 { return math.Trunc(e.number(arg)) }

// integerOr is like e.integer, but returns the fallback value if arg is nil.
func (e *evaluator) integerOr(arg value, fallback float64) float64 {
	if arg == nil {
		return fallback
	}
	return e.integer(arg)
}

// tableArg returns the first of args, which must be a table.
func (e *evaluator) tableArg(args []value) *table {
	t, isTable := at(args, 0).(*table)
	e.check(isTable, "bad argument: a table is needed")
	return t
}

func tonumber(e *evaluator, args []value) value {
	if base := e.integerOr(at(args, 1), 10); base != 10 {
		text, isText := toText(args[0])
		if !isText || base < 2 || base > 36 {
			panic(e.fail("bad argument to 'tonumber'"))
		}
		text = strings.TrimSpace(text)
		if base == 16 {
			text = strings.TrimPrefix(strings.ToLower(text), "0x")
		}
		if n, err := strconv.ParseInt(text, int(base), 64); err == nil {
			return float64(n)
		}
		return nil
	}
	if n, isNumber := toNumber(args[0]); isNumber {
		return n
	}
	return nil
}

func tostring(_ *evaluator, args []value) value {
	if is, isBool := args[0].(bool); isBool {
		return strconv.FormatBool(is)
	}
	if text, isText := toText(args[0]); isText {
		return text
	}
	return typeName(args[0])
}

func typeOfValue(_ *evaluator, args []value) value { return typeName(args[0]) }

func ipairs(e *evaluator, args []value) value {
	t, i := e.tableArg(args), 0
	return &iterator{func() (key, value value) {
		if i >= len(t.items) || t.items[i] == nil {
			return nil, nil
		}
		i++
		return float64(i), t.items[i-1]
	}}
}

func pairs(e *evaluator, args []value) value {
	t := e.tableArg(args)
	keys := make([]value, len(t.items), len(t.items)+len(t.fields))
	for i := range keys {
		keys[i] = float64(i + 1)
	}
	keys = append(keys, t.keys()...)
	e.allocate(16 * len(keys))
	return &iterator{func() (key, value value) {
		for len(keys) > 0 {
			key, keys = keys[0], keys[1:]
			value = t.get(key)
			if value != nil {
				return key, value
			}
		}
		return nil, nil
	}}
}

func rawGet(e *evaluator, args []value) value { return e.tableArg(args).get(at(args, 1)) }

func rawSet(e *evaluator, args []value) value {
	e.setField(at(args, 0), at(args, 1), at(args, 2))
	return at(args, 0)
}

// next implements next(t), which returns the first key of t and its value. Scripts use it to test
// whether a table is empty. The two-argument form is not supported.
func next(e *evaluator, args []value) value {
	if len(args) != 1 {
		panic(e.unsupported("next with two arguments"))
	}
	key, item := pairs(e, args).(*iterator).next()
	if key == nil {
		return nil
	}
	return &multiValue{[]value{key, item}}
}

// selectArguments implements select(n, ...), which returns the arguments starting at the nth, or
// their number if n is "#".
func selectArguments(e *evaluator, args []value) value {
	if at(args, 0) == "#" {
		return float64(len(args) - 1)
	}
	n := e.integer(at(args, 0))
	if n < 0 { // count from the end
		n += float64(len(args))
	}
	e.check(n >= 1, "bad argument to 'select'")
	return &multiValue{args[int(min(n, float64(len(args)))):]}
}
