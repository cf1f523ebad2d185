package redislua

import (
	"math"
	"strconv"
	"strings"
)

// toNumber converts v to a number with Lua's coercion rules, and reports whether that is possible.
func toNumber(v value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		text := strings.TrimSpace(v)
		if n, err := strconv.ParseFloat(text, 64); err == nil && !strings.ContainsAny(text, "_xXpP") {
			return n, true
		}
		if n, err := strconv.ParseUint(text, 0, 64); err == nil && len(text) > 2 && (text[1] == 'x' || text[1] == 'X') && !strings.Contains(text, "_") {
			return float64(n), true
		}
	}
	return 0, false
}

// toText converts a string or a number to a string. It reports false for other types.
func toText(v value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return formatNumber(v, 14), true
	}
	return "", false
}

// formatNumber formats n with up to the given number of significant digits, like %g in C. Unlike
// Redis, it formats integers below 2^53 in full: Holdfast's fencing tokens have 16 digits, so
// exponent notation would corrupt them.
func formatNumber(n float64, digits int) string {
	switch {
	case n == 0 && math.Signbit(n):
		return "-0"
	case n == math.Trunc(n) && math.Abs(n) < 1<<53:
		return strconv.FormatInt(int64(n), 10)
	case n != n && math.Signbit(n): // the result of 0/0 on most processors
		return "-nan"
	case math.IsInf(n, 0) || n != n:
		return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(n, 'g', digits, 64), "+"))
	}
	return strconv.FormatFloat(n, 'g', digits, 64)
}

func typeName(v value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *function, *iterator:
		return "function"
	case null:
		return "userdata"
	}
	return "table"
}
