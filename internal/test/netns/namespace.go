package netns

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
)

// keeperScript is the first process in a namespace. It waits for its input to close, which also
// happens if its parent is killed, and then kills the other processes in the namespace. It spares
// its parent, which enters the namespace to open sockets.
const keeperScript = `echo
read -r _
for process in /proc/[0-9]*; do
	case $process in /proc/$$ | /proc/$PPID) continue ;; esac
	if [ "$process/ns/net" -ef /proc/$$/ns/net ]; then
		kill -KILL "${process#/proc/}"
	fi
done`

// namespace is a network namespace. It has no name, so the kernel removes it when its last process
// and its last socket are gone.
type namespace struct {
	keeper int             // process ID of the keeperScript
	ctx    context.Context // done once the namespace is closed
	close  func()          // kills the namespace's processes; idempotent
}

func newNamespace() (*namespace, error) {
	// In its own session, the keeper survives a signal to the process group of the test.
	keeper := exec.Command("setsid", "unshare", "--net", "sh", "-c", keeperScript)
	var stderr bytes.Buffer
	keeper.Stderr = &stderr
	stdin, err := keeper.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := keeper.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := keeper.Start(); err != nil {
		return nil, err
	}
	// Until it prints a line, the keeper may still be in the namespace of the real machine.
	if _, err := stdout.Read(make([]byte, 1)); err != nil {
		err = keeper.Wait()
		return nil, fmt.Errorf("create a network namespace: %w: %s", err, &stderr)
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &namespace{keeper: keeper.Process.Pid, ctx: ctx, close: sync.OnceFunc(func() {
		cancel()
		stdin.Close()
		keeper.Wait() // fails only if a process exited before the keeper could kill it
	})}, nil
}

// path returns the file that identifies the namespace. It must not be used once the namespace is
// closed, because a process of the real machine may then get the keeper's ID.
func (s *namespace) path() string { return fmt.Sprintf("/proc/%d/ns/net", s.keeper) }

// command returns a command that runs in the namespace, and cannot start once that is closed.
func (s *namespace) command(program string, args ...string) *exec.Cmd {
	return exec.CommandContext(s.ctx, "nsenter", append([]string{"--net=" + s.path(), program}, args...)...)
}

// ip runs subcommands of ip(8) in the namespace.
func (s *namespace) ip(commands ...string) error {
	return run(s.command("ip", "-batch", "-"), strings.Join(commands, "\n")+"\n")
}

func run(command *exec.Cmd, input string) error {
	command.Stdin = strings.NewReader(input)
	out, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, bytes.TrimSpace(out))
	}
	return nil
}
