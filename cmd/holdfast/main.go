// Command holdfast runs the Holdfast lock server and provides its command-line client and
// administration tools.
package main

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/admin"
	"holdfast/cmd/holdfast/internal/commands"
	"holdfast/cmd/holdfast/internal/completion"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/man"
	"holdfast/cmd/holdfast/internal/run"
	"holdfast/cmd/holdfast/internal/serve"
	"holdfast/cmd/holdfast/internal/settings"
)

// commandLine declares one field per subcommand. The kong parser calls up to three methods on each:
// Validate after parsing the flags, Run to execute the command, and Help for the description that
// follows the usage line.
type commandLine struct {
	Serve   serve.Command    `cmd:"" help:"Start the lock service."`
	Run     run.Command      `cmd:"" help:"Run a command while holding keys."`
	Fence   run.Fence        `cmd:"" help:"Run a command that uses a file, unless a newer owner has used it."`
	Lock    commands.Lock    `cmd:"" help:"Lock keys, and print their tokens."`
	Unlock  commands.Unlock  `cmd:"" help:"Release holds."`
	Extend  commands.Extend  `cmd:"" help:"Renew the time to live of holds."`
	Check   commands.Check   `cmd:"" help:"Check whether any of the keys is held."`
	Ls      commands.List    `cmd:"" help:"List keys with their holders and waiting requests."`
	Show    commands.Show    `cmd:"" help:"Show who holds a key or waits for it, or why its job did not run."`
	Watch   commands.Watch   `cmd:"" help:"Print events of locks as they happen."`
	History commands.History `cmd:"" help:"Show who held a key, when, and how it ended."`
	Jobs    commands.Jobs    `cmd:"" help:"List jobs with their last outcome, failed jobs first."`
	Status  commands.Status  `cmd:"" help:"Show in five lines how a server is."`
	Verify  commands.Verify  `cmd:"" help:"Check saved events: was there ever a second owner?"`
	Force   commands.Force   `cmd:"" help:"Release a key by force, whichever owner holds it."`
	Cluster commands.Cluster `cmd:"" help:"Show or change the nodes of a cluster."`
	Bench   commands.Bench   `cmd:"" help:"Measure the throughput and latency of a server."`
	Health  admin.Health     `cmd:"" help:"Check whether the server on this machine can serve."`
	Backup  admin.Backup     `cmd:"" help:"Write the whole state of a durable server to standard output."`
	Restore admin.Restore    `cmd:"" help:"Create a data directory from a backup."`
	Token   admin.Token      `cmd:"" help:"Edit the auth file: access tokens and what they allow."`
	Cert    admin.Cert       `cmd:"" help:"Make TLS certificates."`
	Version versionCommand   `cmd:"" help:"Show the version."`

	Completion completion.Command  `cmd:"" help:"Print a script that completes command lines in a shell."`
	Complete   completion.Complete `cmd:"" hidden:"" help:"Print completions, for such a script."`
	Man        man.Command         `cmd:"" hidden:"" help:"Write the manual pages into a directory."`
}

const description = `Holdfast is a lock service. It grants a key to one owner at a time and queues
the others. Each grant has a version that only grows (a fencing token), so that
the locked resource can refuse an outdated owner.`

func main() {
	if err := execute(os.Args[1:]); err != nil {
		if message := exit.OneLine(err); message != "" {
			fmt.Fprintln(os.Stderr, "holdfast:", message)
		}
		// A shell script stops on Ctrl-C only if its current command was killed by SIGINT, so
		// re-raise the signal instead of exiting with a status.
		if by, ok := errors.AsType[exit.Signal](err); ok && syscall.Signal(by) == syscall.SIGINT {
			exit.WithSignal(syscall.SIGINT)
		}
		os.Exit(exit.Status(err))
	}
}

func execute(args []string) error {
	cli := new(commandLine)
	parser, err := settings.NewParser(cli, settings.NewSources(os.Getenv, settings.DotenvFile),
		kong.Description(description), kong.ExplicitGroups(serve.Groups), kong.Bind(serve.Version(buildVersion())))
	if err != nil {
		return err
	}
	args = expandAliases(args)
	command, err := parser.Parse(args)
	if err != nil {
		return settings.Explain(cli.Run.Explain(err))
	}
	if err := settings.RejectSecrets(command); err != nil {
		return err
	}
	if err := restoreRawArgs(cli, args); err != nil {
		return err
	}
	err = command.Run()
	if client, ok := command.Selected().Target.Addr().Interface().(interface{ Hint(error) error }); ok {
		return client.Hint(err)
	}
	return err
}

// expandAliases rewrites "--version" to "version" and "help COMMAND" to "COMMAND --help".
func expandAliases(args []string) []string {
	switch {
	case len(args) == 1 && args[0] == "--version":
		return []string{"version"}
	case len(args) > 0 && args[0] == "help":
		return append(args[1:], "--help")
	}
	return args
}

// restoreRawArgs copies the original bytes of args into the child command of "holdfast run" or
// "holdfast fence". The parser replaces invalid UTF-8, but file names may contain it. Invalid UTF-8
// in any other argument is a usage error.
func restoreRawArgs(cli *commandLine, args []string) error {
	command := cli.Run.Command
	if len(command) == 0 {
		command = cli.Fence.Command
	}
	own := len(args) - len(command)
	copy(command, args[own:])
	for _, arg := range args[:own] {
		if !utf8.ValidString(arg) {
			return exit.UsageError(fmt.Sprintf("%q is not valid UTF-8", arg))
		}
	}
	return nil
}
