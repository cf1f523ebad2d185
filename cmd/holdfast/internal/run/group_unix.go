//go:build unix

package run

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// group is a command in its own process group, with its descendants; see descendants_unix.go.
//
// The group gets the terminal only when it needs it, since other commands of a pipeline may also need it. If the command is
// stopped because it reads from the terminal or changes it, relayStop hands the terminal over and continues it.
type group struct {
	pid      int // of the command, and of the group
	ended    chan syscall.WaitStatus
	stopped  chan syscall.Signal // receives the signal with which the terminal has stopped the group
	reaped   chan struct{}       // receives after a child of this process has exited
	ttin     chan os.Signal      // receives SIGTTIN for this process; nil if it is not caught
	terminal *os.File            // nil if there is none
	tracker  *tracker            // nil if only the process group can be reached

	// mu is held while children are reaped or signaled. The kernel does not reuse the PID of a
	// child before it is reaped, so no signal reaches an unrelated process.
	mu              sync.Mutex
	commandReaped   bool
	groupEmpty      bool                         // the ID of the group may have been reused
	groupTerminated bool                         // the whole group has received SIGTERM
	signaled        map[processID]syscall.Signal // the signal that each process was asked to exit with
	frozen          []*process                   // stopped by freeze
	killedAt        time.Time                    // when the job first received SIGKILL
}

// startGroup runs the command at path with this process's standard files.
func startGroup(path string, args, env []string) (*group, error) {
	// On Linux the kernel kills the command when the thread that started it ends. A locked thread ends with the process.
	runtime.LockOSThread()
	g := &group{
		ended:    make(chan syscall.WaitStatus, 1),
		stopped:  make(chan syscall.Signal, 1),
		reaped:   make(chan struct{}, 1),
		ttin:     catchTTIN(),
		tracker:  newTracker(),
		signaled: map[processID]syscall.Signal{},
	}
	childChanged := make(chan os.Signal, 1)
	signal.Notify(childChanged, syscall.SIGCHLD)
	var command *exec.Cmd
	err := startFile(path, args, func(path string, args []string) error {
		command = &exec.Cmd{
			Path:        path,
			Args:        args,
			Env:         env,
			Stdin:       os.Stdin,
			Stdout:      os.Stdout,
			Stderr:      os.Stderr,
			SysProcAttr: ownGroup(),
		}
		return command.Start()
	})
	if err != nil {
		return nil, err
	}
	// SIGTTOU must not stop this process while the job runs, or when it takes the terminal back.
	signal.Ignore(syscall.SIGTTOU)
	g.pid = command.Process.Pid
	g.terminal, _ = os.OpenFile("/dev/tty", os.O_RDWR, 0)
	go func() {
		for range childChanged {
			g.mu.Lock()
			g.reap()
			g.mu.Unlock()
		}
	}()
	return g, nil
}

// reap collects the status of every child that has exited or stopped, and reports whether children
// remain. It replaces exec.Cmd.Wait, which reports no stops. The children include the orphans that
// this process adopts as a subreaper or as PID 1, which would otherwise stay zombies. g.mu must be
// held.
func (g *group) reap() (hasChildren bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid == 0:
			return !errors.Is(err, syscall.ECHILD)
		case status.Stopped():
			g.reportStop(pid, status.StopSignal())
		case pid == g.pid && !g.commandReaped:
			g.commandReaped = true
			g.ended <- status
		default:
			select {
			case g.reaped <- struct{}{}:
			default:
			}
		}
	}
}

// reportStop passes a stop of the command to relayStop. After the command has exited, the orphans
// in its process group take its place. g.mu must be held.
func (g *group) reportStop(pid int, how syscall.Signal) {
	if how == syscall.SIGSTOP {
		return // the program that stopped it will continue it
	}
	if g.commandReaped {
		pgid, err := syscall.Getpgid(pid)
		if err != nil || pgid != g.pid {
			return
		}
	} else if pid != g.pid {
		return
	}
	select {
	case g.stopped <- how:
	default:
	}
}

// killGroup sends s to the command's process group, if its ID cannot have been reused. It returns
// that ID, or noGroup if it sent nothing. roots is the result of g.roots, or nil. g.mu must be held.
//
// Unlike signals to single processes, a signal to a group also reaches a child that is being forked.
func (g *group) killGroup(s syscall.Signal, roots []*process) int {
	if g.commandReaped && g.tracker != nil {
		// The ID stays reserved while an unreaped child of this process is a member.
		if !slices.ContainsFunc(roots, func(p *process) bool { return p.group == g.pid }) {
			return noGroup
		}
	}
	if g.groupEmpty {
		return noGroup
	}
	if err := syscall.Kill(-g.pid, s); err != nil {
		g.groupEmpty = g.commandReaped
		return noGroup
	}
	if s == syscall.SIGTERM {
		g.groupTerminated = true
	}
	return g.pid
}

// signalGroup sends s to the command's process group.
func (g *group) signalGroup(s syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.signalMembers(s)
}

// signalMembers is signalGroup for callers that hold g.mu.
func (g *group) signalMembers(s syscall.Signal) {
	var roots []*process
	if g.commandReaped {
		roots = g.roots()
	}
	g.killGroup(s, roots)
}

// signalCommand sends a signal to the command alone.
func (g *group) signalCommand(s syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.commandReaped {
		_ = syscall.Kill(g.pid, s)
	}
}

// relayStop handles a stopped command as a shell does. If the terminal stopped it, either the command gets the terminal, or this
// process stops too, so that the shell notices. The command continues when this process does, if may returns true.
func (g *group) relayStop(how syscall.Signal, may func() bool) {
	if g.terminal == nil {
		return // the program that stopped it will continue it
	}
	switch how {
	case syscall.SIGTTIN, syscall.SIGTTOU:
		if g.inBackground() {
			g.freeze()
			g.suspend(ownProcessGroup)
		}
		g.handOver()
	case syscall.SIGTSTP:
		had := g.foreground() == g.pid
		g.awaitGroupStop()
		g.freeze()
		g.restoreTerminal()
		g.suspend(ownProcessGroup)
		if had {
			g.handOver()
		}
	default:
		return
	}
	if may() { // otherwise the command is about to be ended
		g.resume()
	}
}

// relayTTIN handles SIGTTIN for this process. The kernel sends it to the whole process group when
// another member, such as a pager, reads from the terminal in the background. The job stops together
// with this process, and continues with it if may returns true.
func (g *group) relayTTIN(may func() bool) {
	if g.terminal == nil {
		g.signalGroup(syscall.SIGTTIN) // like SIGTSTP; this process keeps renewing the lock
		return
	}
	if !g.inBackground() {
		return // the reader has been given the terminal since
	}
	g.freeze()
	if g.inBackground() { // freezing takes time
		g.suspend(os.Getpid())
	}
	if may() {
		g.resume()
	}
}

// suspend calls [suspend], and discards a SIGTTIN that has arrived before this process continued.
func (g *group) suspend(target int) {
	suspend(target)
	select {
	case <-g.ttin:
	default:
	}
}

// inBackground reports whether another process group than that of this process has the terminal.
func (g *group) inBackground() bool { return g.foreground() != syscall.Getpgrp() }

// reclaimUnusedTerminal takes the terminal back once the command's process group is empty, so that
// Ctrl-C reaches this process, which forwards it to the rest of the job.
func (g *group) reclaimUnusedTerminal() {
	if errors.Is(syscall.Kill(-g.pid, 0), syscall.ESRCH) {
		g.restoreTerminal()
	}
}

// handOver gives the terminal to the group, if this process has it.
func (g *group) handOver() {
	if g.foreground() == syscall.Getpgrp() {
		_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, g.pid)
	}
}

// restoreTerminal takes the terminal back from the group.
func (g *group) restoreTerminal() {
	if g.terminal != nil && g.foreground() == g.pid {
		_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, syscall.Getpgrp())
	}
}

// foreground returns the process group that has the terminal.
func (g *group) foreground() int {
	pgrp, err := unix.IoctlGetInt(int(g.terminal.Fd()), unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return pgrp
}

// ownProcessGroup is the target of suspend that stands for all processes in this process's group.
const ownProcessGroup = 0

// suspend stops target, which is this process or ownProcessGroup, as Ctrl-Z does, and returns when
// this process continues. It uses SIGTTIN, because Go does not restore the default action of a
// caught SIGTSTP. If no shell could continue the process, the kernel does not stop it.
func suspend(target int) {
	const delivered = 100 * time.Millisecond
	goesOn := make(chan os.Signal, 1)
	signal.Notify(goesOn, syscall.SIGCONT)
	defer signal.Stop(goesOn)
	withDefaultTTIN(func() {
		_ = syscall.Kill(target, syscall.SIGTTIN)
		select {
		case <-goesOn:
		case <-time.After(delivered):
		}
	})
}
