package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/holdfasttest"
	"holdfast/internal/test/needs"
)

const (
	// gracefulHangingJob never finishes its work, and exits with status 0 on SIGTERM.
	gracefulHangingJob = "trap 'exit 0' TERM; while :; do sleep 0.2; done"

	// hangingJobLimit lets the job set its trap before SIGTERM arrives, even if the machine stalls.
	hangingJobLimit = "10s"

	// timeoutWarning is the part of the warning by which the tests recognize it.
	timeoutWarning = "if this is BusyBox's timeout, install coreutils"
)

// timeoutMachine runs shell commands against its own server, with a chosen implementation of timeout.
type timeoutMachine struct {
	t      *testing.T
	dir    string // the working directory, which is also first in PATH
	server *holdfasttest.Server
}

func newTimeoutMachine(t *testing.T) *timeoutMachine {
	return &timeoutMachine{t: t, dir: t.TempDir(), server: holdfasttest.Start(t)}
}

// install makes program the machine's timeout, and script the content of ./job.sh.
func (m *timeoutMachine) install(program, script string) {
	m.t.Helper()
	link := filepath.Join(m.dir, "timeout")
	if err := errors.Join(os.RemoveAll(link), os.Symlink(program, link)); err != nil {
		m.t.Fatal(err)
	}
	// A child process writes the script. If this process had it open for writing while another test
	// forks, executing it could fail with ETXTBSY.
	write := m.command("install -m 755 /dev/stdin job.sh")
	write.Stdin = strings.NewReader("#!/bin/sh\n" + script + "\n")
	if out, err := write.CombinedOutput(); err != nil {
		m.t.Fatalf("cannot write the job: %v: %s", err, out)
	}
}

func (m *timeoutMachine) command(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*testTimeout)
	m.t.Cleanup(cancel)
	command := exec.CommandContext(ctx, "sh", "-c", "exec "+line)
	command.Dir = m.dir
	command.Env = []string{"PATH=" + m.dir + ":" + os.Getenv("PATH"), "HOME=" + m.dir, "HOLDFAST_SERVER=" + m.server.URL()}
	return command
}

// run returns the exit status and the output of a command line.
func (m *timeoutMachine) run(line string) (int, string) {
	m.t.Helper()
	command := m.command(line)
	out, err := command.CombinedOutput()
	if command.ProcessState == nil || !command.ProcessState.Exited() {
		m.t.Fatalf("%s: %v: %s", line, err, out)
	}
	return command.ProcessState.ExitCode(), string(out)
}

// printedJobsWithALimit returns the manual's commands for scheduled jobs that have a time limit, as
// shell commands. Each key names the page and the line.
func printedJobsWithALimit(t *testing.T) map[string]string {
	fromYAML := strings.NewReplacer(", ", " ", "]", "")
	commands := map[string]string{}
	for _, p := range docsPages(t) {
		for _, b := range p.blocks {
			for i, line := range b.text {
				if list, ok := strings.CutPrefix(line, "command: ["); ok {
					line = fromYAML.Replace(list)
				}
				_, args, found := strings.Cut(line, "holdfast run ")
				scheduled := strings.Contains(args, "--schedule ") || strings.Contains(args, "--done ") || strings.Contains(args, "/running ")
				if found && scheduled && !b.hidden && (strings.Contains(args, " --time-limit ") || strings.Contains(args, " -- timeout ")) {
					commands[fmt.Sprintf("%s:%d", filepath.Base(p.path), b.line+i)] = "holdfast run " + args
				}
			}
		}
	}
	return commands
}

func TestPrintedJobsDoNotCountAsDoneUnderBusyBox(t *testing.T) {
	t.Parallel()
	needs.Release(t)
	busybox := needs.Program(t, "busybox", "busybox")
	var (
		jobScript = regexp.MustCompile(`(/opt|\.)/\w+\.sh`)
		jobName   = regexp.MustCompile(`-k (\w+) --schedule`)
		limit     = regexp.MustCompile(`( --time-limit | -- timeout \D*)\d+[mh] `)
	)
	commands := printedJobsWithALimit(t)
	if len(commands) < 8 {
		t.Errorf("found %d commands, want at least 8: %q", len(commands), commands)
	}
	for name, printed := range commands {
		t.Run(name, func(t *testing.T) {
			// The run is for a fixed Tuesday, so that the result does not depend on the time of the test.
			line := jobName.ReplaceAllString(printed, "-k $1/2020-03-31T02:00Z --schedule")
			line = jobScript.ReplaceAllString(line, "./job.sh")
			m := newTimeoutMachine(t)

			m.install(busybox, gracefulHangingJob)
			if status, out := m.run(limit.ReplaceAllString(line, "${1}2s ")); status != 124 {
				t.Errorf("%s: got status %d for an unfinished job, want 124; output: %s", printed, status, out)
			}

			// The next run is for another day, because one of the jobs is tried only once.
			m.install(busybox, "echo the work is finished")
			if status, out := m.run(strings.Replace(line, "2020-03-31", "2020-04-01", 1)); status != 0 || !strings.Contains(out, "the work is finished") {
				t.Errorf("%s: got status %d and %q, want the job to run", printed, status, out)
			}
		})
	}
}

func TestRunWarnsIfBusyBoxStopsAJobThatExitsWithZero(t *testing.T) {
	t.Parallel()
	needs.Release(t)
	busybox, gnu := needs.Program(t, "busybox", "busybox"), needs.Program(t, "coreutils", "timeout")
	// The cases mostly wait, so they run at the same time regardless of -parallel.
	var cases sync.WaitGroup
	defer cases.Wait()
	for mode, flags := range map[string]string{
		"schedule":       "-k report/2020-03-31T02:00Z --schedule '0 2 * * * UTC'",
		"quiet schedule": "-q -k report/2020-03-31T02:00Z --schedule '0 2 * * * UTC'",
		"done":           "-k report --done 1d",
		"quiet done":     "-q -k report --done 1d",
	} {
		for _, test := range []struct {
			name, program, args, job string
			status, warnings         int
			nextStatus               int // of a second run, which shows whether the job is done
		}{
			{"BusyBox stops the job", busybox, hangingJobLimit, gracefulHangingJob, 0, 1, exit.Done},
			{"BusyBox and a job in time", busybox, "50m", "true", 0, 0, exit.Done},
			{"BusyBox and a job that fails", busybox, "50m", "exit 3", 3, 0, 0},
			{"GNU stops the job", gnu, "-v " + hangingJobLimit, gracefulHangingJob, 124, 0, 0},
			{"GNU and a job in time", gnu, "-v 50m", "true", 0, 0, exit.Done},
		} {
			cases.Go(func() {
				t.Run(mode+"/"+test.name, func(t *testing.T) {
					m := newTimeoutMachine(t)
					m.install(test.program, test.job)
					status, out := m.run("holdfast run " + flags + " -- timeout " + test.args + " ./job.sh")
					if status != test.status || strings.Count(out, timeoutWarning) != test.warnings {
						t.Errorf("got status %d and %q, want status %d and %d warnings", status, out, test.status, test.warnings)
					}
					if status, out := m.run("holdfast run " + flags + " -- true"); status != test.nextStatus {
						t.Errorf("the next run: got status %d and %q, want status %d", status, out, test.nextStatus)
					}
				})
			})
		}
	}
}

func TestBlockedBusyBoxWarningDoesNotDelayTheRelease(t *testing.T) {
	t.Parallel()
	needs.Release(t)
	m := newTimeoutMachine(t)
	m.install(needs.Program(t, "busybox", "busybox"), gracefulHangingJob)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	fill := m.command("dd if=/dev/zero of=/dev/stdout oflag=nonblock bs=4096 count=1000")
	fill.Stdout = writer
	if err := fill.Run(); err == nil {
		t.Fatal("dd succeeded, want it to fail on a full pipe")
	}

	run := m.command("holdfast run -q -k report --done 1d -- timeout " + hangingJobLimit + " ./job.sh")
	run.Stderr = writer
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	writer.Close()
	locks := m.server.Client()
	isLocked := func(key string) bool {
		locked, err := locks.Check(t.Context(), []string{key})
		if err != nil {
			t.Fatal(err)
		}
		return locked
	}
	deadline := time.Now().Add(testTimeout)
	for !isLocked("report/done") || isLocked("report") {
		if time.Now().After(deadline) {
			t.Error("the job was not marked as done and released while stderr was blocked")
			break
		}
		time.Sleep(100 * time.Millisecond)
	}

	out, err := io.ReadAll(reader)
	if err := errors.Join(err, run.Wait()); err != nil {
		t.Errorf("got %v, want status 0", err)
	}
	if got := strings.TrimLeft(string(out), "\x00"); !strings.Contains(got, timeoutWarning) {
		t.Errorf("got %q once stderr was read, want the warning", got)
	}
}
