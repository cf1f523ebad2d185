package wire

import (
	"strconv"
	"strings"
)

// parseInteger parses a non-negative integer in any JSON notation, such as 5000, 5000.0, 5e3 or
// 1.797629474596154E15. It works on the digits, because a float64 would round large fencing tokens.
// ok is false for a fraction, a negative number, a number that overflows 64 bits, and any other
// text.
func parseInteger(text string) (n uint64, ok bool) {
	text, negative := strings.CutPrefix(text, "-")
	mantissa, exponent, shift := text, "", 0
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		mantissa, exponent = text[:e], text[e+1:]
		if unsigned := strings.TrimLeft(exponent, "+-"); !allDigits(unsigned) || len(exponent)-len(unsigned) > 1 {
			return 0, false
		}
	}
	whole, fraction, point := strings.Cut(mantissa, ".")
	if !allDigits(whole) || point && !allDigits(fraction) {
		return 0, false
	}
	// The value is significant × 10^shift.
	digits := strings.TrimLeft(whole+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return 0, true // includes -0 and 0e9
	}
	if exponent != "" {
		var err error
		if shift, err = strconv.Atoi(exponent); err != nil {
			// The exponent does not fit in an int, so the number is either huge or a tiny fraction.
			// To be a valid integer, it would need about as many digits as the exponent's value,
			// and no request is that long.
			return 0, false
		}
	}
	shift += len(digits) - len(significant) - len(fraction)
	const maxDigits = 20 // digits in the largest uint64
	if negative || shift < 0 || shift > maxDigits || len(significant) > maxDigits {
		return 0, false
	}
	n, err := strconv.ParseUint(significant+strings.Repeat("0", shift), 10, 64)
	return n, err == nil
}

func allDigits(text string) bool {
	return text != "" && strings.Trim(text, "0123456789") == ""
}
