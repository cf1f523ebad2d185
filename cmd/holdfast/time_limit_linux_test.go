package main

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/needs"
)

// shortTimeLimit lets a script set its traps before SIGTERM arrives, even if the machine stalls.
const shortTimeLimit = "--time-limit 6s "

// withoutCapKill returns a wrapper under which holdfast cannot signal otherUsersProcess, as if that
// process had been started with sudo.
func withoutCapKill(t *testing.T) []string {
	setpriv := needs.Program(t, "util-linux", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	return []string{setpriv, "--bounding-set", "-kill", "--inh-caps", "-kill"}
}

const otherUsersProcess = `setpriv --reuid 65534 sh -c 'echo $$; exec sleep 600' >other.pid`

func TestRunTimeLimit(t *testing.T) {
	t.Parallel()
	needs.Program(t, "util-linux", "setsid")
	runTogether(t, map[string]func(*testing.T){
		"stops the whole job, and records a failure despite status 0": func(t *testing.T) {
			script := "trap 'exit 0' TERM; setsid --fork sh idle.sh daemon; sh idle.sh worker & wait"
			r := newScriptRun(t, shortTimeLimit+"-q --done 1h", script).start()
			r.wantStatus(124)
			r.wantCount("stderr", "the time limit of 6s has passed", 1)
			r.wantRunning(false, "worker", "daemon")
			r.wantLocked("job", false)
			r.wantLocked("job/done", false)
			if got := r.cli("jobs"); !strings.Contains(got, "\tfailed\tstatus 124\t") {
				t.Errorf("got %q, want a failure with status 124", got)
			}
		},
		"renews the lock until the job has exited": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 10s", countTerms).start()
			r.await("terms", "\n")
			r.wantLockedAfter(11 * time.Second)
			r.finish()
			r.wantStatus(124)
			r.wantCount("terms", "\n", 1)
		},
		"follows --signal-to": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m --signal-to command", "sh idle.sh worker & "+countTerms).start()
			r.await("terms", "\n")
			r.wantRunning(true, "worker")
			r.finish()
			r.wantStatus(124)
			r.wantRunning(false, "worker")
		},
		"kills after --kill-after although stderr is blocked": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--done 1h --kill-after 100ms", "exec 2>/dev/null; "+countTerms)
			reader, writer := fullPipe(t)
			r.Stderr = writer
			r.start().pid("counter")
			writer.Close()
			apitest.Eventually(t, func() string {
				if r.isLocked("job") {
					return "the key is still locked"
				}
				return ""
			})
			r.wantRunning(false, "counter")
			if out, err := io.ReadAll(reader); err != nil || !strings.Contains(string(out), "time limit") {
				t.Errorf("got %q, %v once stderr was read, want the message", strings.TrimLeft(string(out), "\x00"), err)
			}
			r.wantStatus(124)
		},
		"exits although stderr stays blocked, so that an outer run can end": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", "exec sleep 600")
			_, r.Stderr = fullPipe(t)
			r.start().wantStatus(124)
		},
		"starts the command although its warning about setsid is blocked": func(t *testing.T) {
			r := newScriptRun(t, "--time-limit 1h --exp 5m", "")
			r.Args = append(r.Args[:len(r.Args)-3], "setsid", "sh", "idle.sh", "daemon") // instead of sh -c SCRIPT
			_, r.Stderr = fullPipe(t)
			r.start().wantStatus(0)
			r.wantRunning(true, "daemon")
		},
		"exits after a loss although stderr stays blocked": func(t *testing.T) {
			r := newScriptRun(t, "--time-limit 1h --exp 10s", "exec 2>/dev/null; "+countTerms)
			_, r.Stderr = fullPipe(t)
			r.start().pid("counter")
			r.cli("force job --reason test")
			r.wantStatus(exit.Lost)
		},
		"exits after a loss that only the unlock reveals, although stderr stays blocked": func(t *testing.T) {
			r := newScriptRun(t, "--time-limit 1h --exp 1h", countTerms)
			_, r.Stderr = fullPipe(t)
			r.start().pid("counter")
			r.cli("force job --reason test")
			r.finish()
			r.wantStatus(exit.Lost)
		},
		"exits after a failed unlock although stderr stays blocked": func(t *testing.T) {
			r := newScriptRun(t, "--time-limit 1h --exp 1h", countTerms)
			_, r.Stderr = fullPipe(t)
			r.start().pid("counter")
			r.server.GoAway()
			r.finish()
			r.wantStatus(0)
		},
		"releases the lock of an unkillable command after --kill-after": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m --kill-after 100ms", "exec "+otherUsersProcess, withoutCapKill(t)...).start()
			r.wantStatus(124)
			r.wantCount("stderr", "cannot kill", 1)
			r.wantLocked("job", false)
		},
		"yields to a loss that a renewal reveals": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 10s", countTerms).start()
			r.await("terms", "\n")
			r.cli("force job --reason test")
			r.wantStatus(exit.Lost)
		},
		"yields to a loss that the unlock reveals": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", countTerms).start()
			r.await("terms", "\n")
			r.cli("force job --reason test")
			r.finish()
			r.wantStatus(exit.Lost)
		},
		"sends no second SIGTERM": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", countTerms).start()
			r.pid("counter")
			r.signal(r.Process.Pid, syscall.SIGTERM)
			r.await("stderr", "time limit")
			r.wantLockedAfter(time.Second)
			r.finish()
			r.wantStatus(124)
			r.wantCount("terms", "\n", 1)
		},
		"sends SIGTERM after another signal": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", "trap : HUP; "+countTerms).start()
			r.pid("counter")
			r.signal(r.Process.Pid, syscall.SIGHUP)
			r.await("terms", "\n")
			r.finish()
			r.wantStatus(124)
		},
		"sends SIGTERM to a worker that has survived the command's signal": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", "(trap : HUP; . ./count-terms.sh) & wait").start()
			r.pid("counter")
			r.signal(r.Process.Pid, syscall.SIGHUP)
			r.await("terms", "\n")
			r.finish()
			r.wantStatus(124)
		},
		"does not count the wait for the lock": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", "sleep 1")
			r.cli("lock job --uid rival --exp 8s")
			r.start().wantStatus(0)
		},
		"spares a command that finished while holdfast was paused": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--done 1h", countTerms).start()
			r.pid("counter")
			r.signal(r.Process.Pid, syscall.SIGSTOP)
			r.finish()
			r.wantLockedAfter(7 * time.Second)
			r.signal(r.Process.Pid, syscall.SIGCONT)
			r.wantStatus(0)
			r.wantLocked("job/done", true)
		},
		"has no maximum, and leaves an earlier exit alone": func(t *testing.T) {
			r := newScriptRun(t, "--exp 5m --time-limit 100000d", "sh idle.sh worker & sleep 1; exit 3").start()
			r.wantStatus(3)
			r.wantRunning(true, "worker")
			r.wantCount("stderr", "holdfast", 0)
		},
	})
}

// These cases take more than a minute. TestKillDeadlineAtTheTimeLimit checks the deadlines quickly.
func TestRunKillsAMinuteAfterTheTimeLimit(t *testing.T) {
	t.Parallel()
	needs.Release(t)
	const pastTheDefault = 65 * time.Second
	keepsTheLock := func(script string) func(*testing.T) {
		return func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 1m", script, withoutCapKill(t)...).start()
			r.await("stderr", "time limit")
			r.wantLockedAfter(pastTheDefault)
			r.await("stderr", "cannot kill")
			r.signal(r.pid("other"), syscall.SIGKILL)
			r.wantStatus(124)
			r.wantCount("stderr", "cannot kill", 1)
			r.wantLocked("job", false)
		}
	}
	runTogether(t, map[string]func(*testing.T){
		"even after an earlier SIGTERM": func(t *testing.T) {
			started := time.Now()
			r := newScriptRun(t, shortTimeLimit+"--exp 5m", countTerms).start()
			r.pid("counter")
			r.signal(r.Process.Pid, syscall.SIGTERM)
			r.wantStatus(124)
			if got, want := time.Since(started), 66*time.Second; got < want {
				t.Errorf("the job was killed after %v, want at least %v", got, want)
			}
		},
		"with the manual's crontab": func(t *testing.T) {
			line := printedText(t, cronPage, `\d (holdfast run -q -k report .*)`)
			r := newScriptRun(t, "", "")
			r.write("report.sh", countTerms)
			// The run is for a fixed Tuesday, so that the time of the test does not matter.
			line = strings.NewReplacer("-k report", "-k report/2020-03-31T02:00Z", "/opt/", "sh ", "50m", "6s").Replace(line)
			r.Path, r.Args = "/bin/sh", []string{"sh", "-c", "exec " + line}
			r.start().wantStatus(124)
			r.wantRunning(false, "counter")
			r.wantLocked("report/running", false)
		},
		"unless --kill-after is zero": func(t *testing.T) {
			r := newScriptRun(t, shortTimeLimit+"--exp 5m --kill-after 0", countTerms).start()
			r.await("terms", "\n")
			r.wantLockedAfter(pastTheDefault)
			r.finish()
			r.wantStatus(124)
		},
		"and keeps the lock for an unkillable command": keepsTheLock("exec " + otherUsersProcess),
		"and keeps the lock for an unkillable worker":  keepsTheLock(otherUsersProcess + " & wait"),
	})
}

// wantLockedAfter lets a deadline pass, and checks that the job still has its lock.
func (r *scriptRun) wantLockedAfter(d time.Duration) {
	r.t.Helper()
	time.Sleep(d)
	r.wantLocked("job", true)
}

// fullPipe returns a pipe on which the next write blocks.
func fullPipe(t *testing.T) (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reader.Close() })
	size, err := unix.FcntlInt(writer.Fd(), unix.F_GETPIPE_SZ, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := writer.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	return reader, writer
}
