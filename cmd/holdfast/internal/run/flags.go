// Package run implements the commands that wrap a child command: "holdfast run", which holds locks
// while the child runs, and "holdfast fence", which protects a file from a stale lock owner.
package run

import (
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/settings"
)

// Command implements "holdfast run".
type Command struct {
	connect.Flags
	connect.LockFlags
	Key       []string       `short:"k" sep:"none" required:"" complete:"@key" placeholder:"KEY" help:"Key to lock. Repeatable."`
	NoWait    bool           `short:"n" xor:"wait" help:"Do not wait in the queue."`
	Wait      *time.Duration `short:"w" xor:"wait" placeholder:"DURATION" help:"How long to wait in the queue, such as 30s. (default: without limit)"`
	Exp       time.Duration  `default:"10s" placeholder:"DURATION" help:"How long the keys stay locked if this process dies. The command is ended if the hold cannot be extended for two thirds of it. (default ${default})"`
	Bind      bool           `help:"Bind the hold to the connection: the keys are free soon after this process has died, however long --exp is."`
	AtLeast   time.Duration  `placeholder:"DURATION" help:"Keep the keys locked for so long after the grant, also if the command ends earlier."`
	Quiet     bool           `short:"q" help:"Do not print which owner holds the keys; only exit with the status for it."`
	KeepGoing bool           `help:"Run the command on while no server answers, also from its start. Other owners may have the keys then."`
	KillAfter time.Duration  `placeholder:"DURATION" help:"How long the command and its descendants may run after SIGTERM before they are killed. (default: without limit)"`
	Command   []string       `arg:"" passthrough:"partial" help:"The command and its arguments, preferably after --."`

	Path             []string             `sep:"none" placeholder:"PATH" help:"Lock a file or directory in the tree whose key is --key: the holder of a directory has everything in it. Repeatable."`
	Slots            settings.HolderLimit `placeholder:"N" help:"Hold one of N slots of the key, such as GPUs or ports: the command finds its number, from 0 to N-1, in HOLDFAST_SLOT."`
	Done             settings.TTL         `placeholder:"DURATION" help:"After success, lock KEY/done for this time: until then, each later run with --done exits with status 77 in place of running the command. --exp is 5m then, and --patience 10m, unless given."`
	Collapse         bool                 `help:"One run works, a second one waits, and all others exit with status 77. The second one starts its command after that, and does their work, too."`
	Local            bool                 `help:"Lock without a server, among the runs of this user that have the same /tmp: the kernel keeps the lock until the command has ended."`
	ConflictExitCode settings.ExitCode    `short:"E" default:"75" placeholder:"CODE" help:"The exit status if the keys are not acquired, or where it would be 77, with --done or --collapse. (default ${default}, and 77 for these)"`

	owner  string // the value of --uid, or a generated uid
	slot   int    // with --slots, the slot number that was granted
	outage string // with --keep-going, why the command starts without the lock, or ""
}

func (Command) Help() string {
	return `Try it:

    holdfast run -k backup -- sh -c 'echo I am alone; sleep 60'

A second one waits until the first has ended. With -n it prints which owner holds
the key and exits with status 75 (or -E). The exit status is that of the
command, or 128 plus the number of the signal that ended it. If the hold is lost,
holdfast terminates the command and its descendants, and exits with status
76. If no server is available, the status is 69; --keep-going runs the command
all the same.

If the command is signaled, or exits with status 124 (timeout) or above 128,
holdfast signals its descendants too, and keeps the lock until they have exited.
After any other exit they keep running, so the command can start a daemon. On
systems other than Linux, only the command's process group is covered.

The environment of the command has HOLDFAST_UID, HOLDFAST_KEYS (one per line),
HOLDFAST_VERSION, and HOLDFAST_TOKEN_1 and so on (KEY@VERSION, in the order
of -k); with --slots also HOLDFAST_SLOT. HOLDFAST_WITHIN tells a holdfast run
or lock within the command which holds are outside of it, so that a deadlock is
refused.`
}

// Fence implements "holdfast fence". It runs a command that uses a file, unless an owner with a
// higher fencing token has already used that file.
type Fence struct {
	Version string   `placeholder:"VERSION" help:"The version of the owner. (default: $HOLDFAST_VERSION, which holdfast run sets)"`
	File    string   `arg:"" help:"The file that the command uses. Its newest version is kept beside it, in FILE.version."`
	Command []string `arg:"" passthrough:"partial" help:"The command and its arguments, preferably after --."`
}

func (Fence) Help() string {
	return `Try it:

    holdfast run -k stock.csv -- holdfast fence stock.csv -- mv new.csv stock.csv

An owner whose hold has expired without its notice may write when another owner has
the key already. This refuses it with status 76: the command runs only if no newer
owner has run one for the file. Let owners that read the file to change it read it
in the same way. Commands for the same file wait for each other. The exit status is
that of the command.`
}
