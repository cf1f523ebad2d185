package wire

import (
	"math/big"
	"regexp"
	"strings"
	"testing"

	"holdfast"
)

func TestIntegersAreParsedExactly(t *testing.T) {
	for text, want := range map[string]uint64{
		"0": 0, "-0": 0, "0.0": 0, "0e9": 0, "0.000e-7": 0, "0e99999999999999999999": 0,
		"5000": 5000, "5000.0": 5000, "5000.000": 5000, "5e3": 5000, "5E+3": 5000, "5.0e3": 5000, "0.5e4": 5000, "50000e-1": 5000, "500000.0E-2": 5000,
		"1.797629474596154E15":                      1797629474596154,
		"1.79762947459615e+15":                      1797629474596150,
		"9.007199254740991E15":                      holdfast.VersionEnd - 1,
		"9007199254740991.0":                        holdfast.VersionEnd - 1,
		"18446744073709551615":                      1<<64 - 1,
		"1844674407370955161.5e1":                   1<<64 - 1,
		"1" + strings.Repeat("0", 1000) + "e-1000":  1,
		"0." + strings.Repeat("0", 1000) + "1e1001": 1,
	} {
		if got, ok := parseInteger(text); !ok || got != want {
			t.Errorf("%.40s: %d, %v; want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{
		"5000.5", "5e-1", "1.5e0", "0.1", "-1", "-5e3", "18446744073709551616", "1e20", "1e400", "1e99999999999999999999", "1e-99999999999999999999",
		"", "-", ".", "1.", ".5", "e3", "1e", "1e+", "1e+-3", "1e3.0", "1.2.3", "+1", "--1", " 1", "1 ", "0x10", "1_000", "NaN", "Infinity", "null", `"1"`, "١",
	} {
		if got, ok := parseInteger(text); ok {
			t.Errorf("%q is read as %d", text, got)
		}
	}
}

func TestVersionsWithAnExponentAndFewerThan16DigitsMayBeRounded(t *testing.T) {
	for text, want := range map[string]bool{
		"1.7979136968323e+15": true, "1.79791206913248e+15": true, "1.79791E15": true, "2e15": true, "17979136968323e2": true,
		"1.797913696832281e+15": false, "1.797629474596150E15": false, "1797913696832300": false, "1797913696832300.0": false,
		"": false, "e": false, "1e": true, "none": false, "0e5": false, "seventeen": false,
	} {
		if got := MayBeRounded(text); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

// number matches the notations of an integer. It excludes leading zeros, which the JSON parser
// rejects earlier.
var number = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?$`)

// The test compares parseInteger with big.Rat, which is slow but exact.
func FuzzParseInteger(f *testing.F) {
	for _, text := range []string{"5000.0", "5e3", "1.797629474596154E15", "-0", "5000.5", "1e-3", "100e-2", "18446744073709551616", "1.e1", "0e5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, exponent, _ := strings.Cut(strings.ToLower(text), "e"); len(exponent) > 4 {
			return // too large for big.Rat
		}
		want, whole := new(big.Int), false
		if number.MatchString(text) {
			slow, _ := new(big.Rat).SetString(text)
			want, whole = slow.Num(), slow.IsInt() && slow.Num().IsUint64()
		}
		if got, ok := parseInteger(text); ok != whole || ok && got != want.Uint64() {
			t.Fatalf("%q is read as %d, %v; it is %v", text, got, ok, want)
		}
	})
}
