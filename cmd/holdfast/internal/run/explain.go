package run

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/exit"
)

// Explain adds a hint to a parse error if the command line follows the syntax of flock, etcdctl or
// a shell. It relies on the fields of c that the parser filled in before it failed.
func (c *Command) Explain(err error) error {
	parse, ok := errors.AsType[*kong.ParseError](err)
	if !ok || parse.Context == nil || parse.Context.Selected() == nil || !slices.Contains([]string{"run", "fence"}, parse.Context.Selected().Name) {
		return err
	}
	switch text := err.Error(); {
	case strings.HasPrefix(text, "missing flags: --key") && len(c.Command) > 2 && c.Command[1] == "--":
		return exit.UsageError(fmt.Sprintf("%s; did you mean -k %s?", text, strings.Join(c.Command, " ")))
	case strings.HasPrefix(text, `expected "<command>`):
		return errNoCommand(parse.Context.Selected().Name)
	case strings.HasPrefix(text, "unknown flag --timeout") && parse.Context.Selected().Name == "run":
		return exit.UsageError("unknown flag --timeout; use --wait to limit the wait for the lock, or --time-limit to limit the command")
	case strings.HasPrefix(text, "unknown flag -c"):
		return exit.UsageError("unknown flag -c; did you mean -- sh -c?")
	}
	return err
}

// errNoCommand returns the error for "holdfast run" or "holdfast fence" without a child command.
func errNoCommand(subcommand string) error {
	usage := "holdfast run -k KEY -- COMMAND"
	if subcommand == "fence" {
		usage = "holdfast fence FILE -- COMMAND"
	}
	return exit.UsageError("no command to run; put it after --, as in " + usage)
}

// didYouMeanShell returns a hint to use "sh -c" if name looks like a shell command line, and ""
// otherwise.
func didYouMeanShell(name string) string {
	if !strings.ContainsAny(name, " ;&|<>$") {
		return ""
	}
	return "; did you mean sh -c '" + strings.ReplaceAll(name, "'", `'\''`) + "'?"
}
