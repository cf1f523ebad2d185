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
	Run    run.Command     `cmd:"" group:"lock-commands" help:"Run a command while holding a lock."`
	Lock   commands.Lock   `cmd:"" group:"lock-commands" help:"Acquire a lock and print its lock tokens."`
	Unlock commands.Unlock `cmd:"" group:"lock-commands" help:"Release a lock that you hold."`
	Extend commands.Extend `cmd:"" group:"lock-commands" help:"Renew a lock's TTL."`
	Force  commands.Force  `cmd:"" group:"lock-commands" help:"Force-release a lock, whoever holds it."`
	Fence  run.Fence       `cmd:"" group:"lock-commands" help:"Run a command on a file unless the lock owner is stale."`

	Ls      commands.List    `cmd:"" group:"inspection-commands" help:"List locks and their waiters."`
	Show    commands.Show    `cmd:"" group:"inspection-commands" help:"Show a key's holders and waiters, or why its job did not run."`
	Jobs    commands.Jobs    `cmd:"" group:"inspection-commands" help:"List jobs with their last outcome, failed jobs first."`
	History commands.History `cmd:"" group:"inspection-commands" help:"Show who held a lock, when, and how it ended."`
	Check   commands.Check   `cmd:"" group:"inspection-commands" help:"Check whether any of the given keys is locked."`
	Watch   commands.Watch   `cmd:"" group:"inspection-commands" help:"Stream lock events as they happen."`
	Verify  commands.Verify  `cmd:"" group:"inspection-commands" help:"Check recorded events for violations of the guarantees."`

	Serve   serve.Command    `cmd:"" group:"server-commands" help:"Start the lock server."`
	Status  commands.Status  `cmd:"" group:"server-commands" help:"Show server and cluster status."`
	Health  admin.Health     `cmd:"" group:"server-commands" help:"Check whether the local server is ready."`
	Cluster commands.Cluster `cmd:"" group:"server-commands" help:"Show or change the nodes of a cluster."`
	Backup  admin.Backup     `cmd:"" group:"server-commands" help:"Write a backup to a file or to standard output."`
	Restore admin.Restore    `cmd:"" group:"server-commands" help:"Create a data directory from a backup."`
	Bench   commands.Bench   `cmd:"" group:"server-commands" help:"Measure a server's throughput and latency."`

	Token admin.Token `cmd:"" group:"security-commands" help:"Manage access tokens and their permissions."`
	Cert  admin.Cert  `cmd:"" group:"security-commands" help:"Create TLS certificates."`

	Completion completion.Command `cmd:"" group:"other-commands" help:"Print a shell completion script."`
	Version    versionCommand     `cmd:"" group:"other-commands" help:"Print the version."`

	Complete completion.Complete `cmd:"" hidden:"" help:"Print completion candidates for the shell scripts."`
	Man      man.Command         `cmd:"" hidden:"" help:"Write the man pages to a directory."`
}

// newParser returns the parser that fills cli from the command line and from sources.
func newParser(cli *commandLine, sources *settings.Sources) (*kong.Kong, error) {
	return settings.NewParser(cli, sources,
		kong.Description(description),
		kong.ExplicitGroups(helpGroups),
		kong.Help(printHelp),
		kong.Bind(serve.Version(buildVersion())),
	)
}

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
	parser, err := newParser(cli, settings.NewSources(os.Getenv, settings.DotenvFile))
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

// restoreRawArgs restores the original bytes of the child command in "holdfast run" and "holdfast
// fence". The parser has replaced any invalid UTF-8, but the child command may name a file whose
// name is not valid UTF-8. In any other argument, invalid UTF-8 is a usage error.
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
