package main

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/run"
	"holdfast/cmd/holdfast/internal/serve"
)

// description opens the top-level help and the holdfast(1) man page.
const description = `Holdfast is a distributed lock service with fair queues and fencing tokens.

Examples:

    holdfast serve                          # start a server on localhost:3000
    holdfast run -k backup -- ./backup.sh   # run a command under a lock`

// helpFooter ends the top-level help.
const helpFooter = `Durations need a unit, as in 500ms, 30s, 5m, 2h or 1d.
The manual is in the source's docs directory; see also "man holdfast".`

// helpGroups gives the heading for each group tag, on commands and on flags.
var helpGroups = slices.Concat(serve.Groups, []kong.Group{
	{Key: "lock-commands", Title: "Lock commands:"},
	{Key: "inspection-commands", Title: "Inspection commands:"},
	{Key: "server-commands", Title: "Server commands:"},
	{Key: "security-commands", Title: "Security commands:"},
	{Key: "other-commands", Title: "Other commands:"},
	run.Group,
	connect.Group,
})

// printHelp prints kong's help with one line per subcommand, and adds helpFooter at the top level.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	options.Compact, options.FlagsLast = true, true
	if err := kong.DefaultHelpPrinter(options, ctx); err != nil {
		return err
	}
	if ctx.Selected() != nil {
		return nil
	}
	_, err := fmt.Fprintln(ctx.Stdout, helpFooter)
	return err
}
