package settings

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":        0,
		"1500ms":   1500 * time.Millisecond,
		"5 S":      5 * time.Second,
		"1d":       24 * time.Hour,
		"2 D":      48 * time.Hour,
		"0d":       0,
		"0.5d":     12 * time.Hour,
		"0.1d":     144 * time.Minute,
		"1d12h30m": 36*time.Hour + 30*time.Minute,
		"+1d":      24 * time.Hour,
		"-1d1h":    -25 * time.Hour,
	} {
		if got, err := parseDuration(text); got != want || err != nil {
			t.Errorf("parseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "5", "d", ".d", "1dd", "1d1d", "1h1d", "1dm", "1d5", "1d-1h", "--1d", "1.2.3d", "1day", "106752d"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("parseDuration(%q) = %v, want an error", text, got)
		}
	}
}
