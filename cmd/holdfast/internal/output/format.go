package output

import (
	"bytes"
	"fmt"
	"time"
)

// Since formats a past time, as in "2026-03-01 02:10:00 (5m0s ago)". Its argument says how long ago
// that time was.
func Since(ago time.Duration) string {
	return time.Now().Add(-ago).Format(time.DateTime) + " (" + Rounded(ago) + " ago)"
}

// Rounded formats d for display, with less precision for longer durations.
func Rounded(d time.Duration) string {
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	default:
		return d.Round(time.Second).String()
	}
}

// PrintJSON prints body, a single-line JSON document, followed by one newline.
func PrintJSON(body []byte) error {
	_, err := fmt.Printf("%s\n", bytes.TrimSpace(body))
	return err
}
