//go:build unix

package run

import (
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
)

// A job is interrupted if it is signaled, loses its lock, or its command exits as after a signal or
// a timeout. A shell then exits immediately, while the programs that it started may keep working.
// So the guard shuts down the whole job, and keeps the lock until its last process has exited.

const (
	// timedOut is the exit status of timeout(1) when the time limit has passed.
	timedOut = 124

	// During a shutdown, the guard looks for new orphans after a tenth of the time that the
	// shutdown has lasted, within these limits. The kernel does not report adoptions.
	minPoll = 10 * time.Millisecond
	maxPoll = 250 * time.Millisecond

	// reportShutdownAfter is when the guard prints which processes it is waiting for.
	reportShutdownAfter = 2 * time.Second

	// abandonAfter is how long the guard waits for processes that survive SIGKILL after the lock is
	// lost, such as those of another user. The wait no longer protects anything then.
	abandonAfter = 2 * time.Second
)

// shutdown is the state of an interrupted job whose command has exited.
type shutdown struct {
	began    time.Time
	reported bool             // the remaining processes have been printed
	poll     <-chan time.Time // fires when the job must be checked again
	reaped   <-chan struct{}  // receives when a child of this process has exited
}

// exitCode returns the status that a shell reports for a command.
func exitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return exit.SignalBase + int(status.Signal())
	}
	return status.ExitStatus()
}

// commandExited records the status of the command, and starts the shutdown of an interrupted job.
func (g *guard) commandExited(status syscall.WaitStatus) {
	g.status = &status
	// A supervisor may signal this process and the command together, and the command may be faster.
	for len(g.signals) > 0 {
		g.forward((<-g.signals).(syscall.Signal))
	}
	g.interrupted = g.interrupted || status.Signaled()
	code := exitCode(status)
	interrupted := g.interrupted || code == timedOut || code > exit.SignalBase
	if !g.lost && !g.mayRun() {
		// Asking the servers can take long, and the rest of the job must not run meanwhile.
		stillRunning := interrupted && !g.group.jobExited()
		if stillRunning || !g.stillHeld() {
			g.over()
		}
	}
	if !interrupted && !g.lost {
		return
	}
	g.shutdown = shutdown{began: time.Now(), reaped: g.group.reaped}
	if g.killAfter > 0 && !g.lost {
		g.kill.set(time.Now().Add(g.killAfter))
	}
}

// finished reports whether the lock may be released. After a normal exit of the command, that is
// immediately, so that a job can start a daemon.
func (g *guard) finished() bool {
	if g.status == nil {
		return false
	}
	if g.shutdown.began.IsZero() || g.group.jobExited() {
		return true
	}
	if g.lost && g.group.survivedKillFor(abandonAfter) {
		g.say("cannot kill " + g.group.describeJob())
		return true
	}
	return false
}

// continueShutdown signals the processes that remain after the command, and schedules the next
// check.
func (g *guard) continueShutdown() {
	if g.killing {
		g.group.killJob()
	} else {
		g.group.terminateOrphans(syscall.Signal(exitCode(*g.status) - exit.SignalBase))
	}
	g.group.reclaimUnusedTerminal()
	elapsed := time.Since(g.shutdown.began)
	g.shutdown.poll = time.After(min(max(minPoll, elapsed/10), maxPoll))
	if elapsed >= reportShutdownAfter && !g.shutdown.reported {
		g.shutdown.reported = true
		g.say("the command has exited; waiting for " + g.group.describeJob())
	}
}
