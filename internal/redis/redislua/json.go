package redislua

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"holdfast/internal/platform/lists"
)

var jsonFunctions = map[string]call{"encode": encodeJSON, "decode": decodeJSON}

// null is the type of cjson.null, which represents JSON null in tables.
type null struct{}

func encodeJSON(e *evaluator, args []value) value {
	e.check(len(args) == 1, "cjson.encode needs one argument")
	var b strings.Builder
	e.writeJSON(&b, args[0], 0)
	e.checkLength(b.Len())
	e.allocate(b.Len())
	return b.String()
}

func (e *evaluator) writeJSON(b *strings.Builder, v value, depth int) {
	e.step()
	e.checkLength(b.Len())
	switch v := v.(type) {
	case nil, null:
		b.WriteString("null")
	case bool:
		fmt.Fprint(b, v)
	case float64:
		e.check(v-v == 0, "Cannot serialise number: must not be NaN or Inf")
		text, _ := toText(v)
		b.WriteString(text)
	case string:
		quoteJSON(b, v)
	case *table:
		e.check(depth <= maxDepth, "Cannot serialise, excessive nesting (%d)", depth)
		e.writeTable(b, v, depth)
	default:
		panic(e.fail("Cannot serialise %s: type not supported", typeName(v)))
	}
}

// writeTable encodes t as a JSON array if it is a non-empty sequence, and as an object otherwise.
// The order of an object's keys is deterministic.
func (e *evaluator) writeTable(b *strings.Builder, t *table, depth int) {
	if len(t.items) > 0 && len(t.fields) == 0 {
		for i, item := range t.items {
			b.WriteString(separator("[", i))
			e.writeJSON(b, item, depth+1)
		}
		b.WriteByte(']')
		return
	}
	b.WriteByte('{')
	next := pairs(e, []value{t}).(*iterator).next
	i, names := 0, false
	for key, item := next(); key != nil; key, item = next() {
		name, isText := toText(key)
		e.check(isText, "Cannot serialise table: table key must be a number or string")
		_, isString := key.(string)
		names = names || isString
		b.WriteString(separator("", i))
		quoteJSON(b, name)
		b.WriteByte(':')
		e.writeJSON(b, item, depth+1)
		i++
	}
	if i > 0 && !names {
		panic(e.unsupported("cjson.encode for a list with gaps"))
	}
	b.WriteByte('}')
}

func separator(first string, i int) string {
	if i == 0 {
		return first
	}
	return ","
}

// quoteJSON writes text as a JSON string. Like cjson, it passes invalid UTF-8 through unchanged.
func quoteJSON(b *strings.Builder, text string) {
	b.WriteByte('"')
	for _, c := range []byte(text) {
		switch escaped := strings.IndexByte("\"\\/\b\f\n\r\t", c); {
		case escaped >= 0:
			b.WriteByte('\\')
			b.WriteByte("\"\\/bfnrt"[escaped])
		case c < ' ' || c == 0x7f:
			fmt.Fprintf(b, "\\u%04x", c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
}

func decodeJSON(e *evaluator, args []value) value {
	text, isText := toText(at(args, 0))
	e.check(isText && len(args) == 1, "cjson.decode needs one string")
	if !utf8.ValidString(text) {
		panic(e.unsupported("cjson.decode with bytes that are not valid UTF-8"))
	}
	e.allocate(16 * len(text))
	var decoded any
	if err := json.Unmarshal([]byte(text), &decoded); err != nil {
		panic(e.fail("cjson.decode: %v", err))
	}
	return fromJSON(decoded)
}

func fromJSON(v any) value {
	switch v := v.(type) {
	case nil:
		return null{}
	case []any:
		return &table{items: lists.Map(v, fromJSON)}
	case map[string]any:
		t := &table{fields: make(map[value]value, len(v))}
		for name, item := range v {
			t.fields[name] = fromJSON(item)
		}
		return t
	}
	return v // a bool, a float64 or a string
}
