//go:build unix

package run

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/exit"
)

// validateRepeatedFlags rejects a repetition whose author must have meant every value to apply. For
// any other flag that takes one value, the last one wins, so that a wrapper script can set defaults.
func (c *Command) validateRepeatedFlags(parsed *kong.Context) error {
	if len(slices.Compact(givenValues(parsed, "schedule"))) > 1 {
		return exit.UsageError("--schedule: can be given only once; for several schedules, add one scheduler entry for each, with the same --key")
	}
	for _, name := range []string{"limit", "weight"} {
		if len(c.Key) > 1 && len(slices.Compact(givenValues(parsed, name))) > 1 {
			return exit.UsageError(fmt.Sprintf(`--%s: applies to all keys, so it cannot have several values; to give each key its own, nest one "holdfast run" in another`, name))
		}
	}
	return nil
}

// givenValues returns every value that the command line gives to a flag that has no short form.
func givenValues(parsed *kong.Context, name string) (values []string) {
	for _, part := range parsed.Path {
		if part.Flag != nil && part.Flag.Name == name && !part.Resolved {
			// The parser keeps only the last value, but it records which arguments followed each.
			argument := parsed.Args[len(parsed.Args)-len(part.Remainder())-1]
			values = append(values, strings.TrimPrefix(argument, "--"+name+"="))
		}
	}
	return values
}
