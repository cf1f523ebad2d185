package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"holdfast/holdfasttest"
	"holdfast/internal/test/needs"
)

func TestWhichProcessesOutliveARun(t *testing.T) {
	t.Parallel()
	needs.Program(t, "util-linux", "setsid")
	// These are the ways in which a job can start a process.
	const (
		background = ""
		daemon     = "setsid --fork"
		worker     = "setsid --fork --wait" // in its own session but with a parent, as under su -c
	)
	const survives, stops = true, false
	cases := []struct {
		wrapper, start, end string
		status              int
		want                bool
	}{
		// A command that exits by itself leaves its daemon running, whatever the status.
		{"", daemon, "exit 0", 0, survives},
		{"", daemon, "exit 1", 1, survives},
		{"", daemon, "exit 124", 124, survives},
		{"", daemon, "exit 130", 130, survives},
		{"", daemon, "exit 255", 255, survives},
		{"", daemon, "kill -PIPE $$", 141, survives},
		{"", daemon, "timeout 0.1 sleep 300; exit $?", 124, survives},
		{"timeout 1h", daemon, "exit 1", 1, survives},
		{"timeout 1h", daemon, "exit 124", 124, survives},
		{"timeout --preserve-status 1h", daemon, "exit 143", 143, survives},

		// An ordinary failure also leaves other processes running.
		{"", background, "exit 128", 128, survives},
		{"", background, "exit 141", 141, survives},
		{"", background, "exit 254", 254, survives},
		{"", background, "exit 255", 255, survives},

		// A status that suggests an interruption stops everything but daemons.
		{"", background, "exit 124", 124, stops},
		{"", background, "exit 129", 129, stops},
		{"", worker, "exit 124", 124, stops},

		// A signal to the command or to holdfast stops everything.
		{"", daemon, "kill -KILL $$", 137, stops},
		{"", daemon, "kill -TERM $PPID; sleep 300", 143, stops},
		{"", worker, "kill -TERM $PPID; wait", 143, stops},

		// The time limit of the command stops everything too.
		{"timeout 5", worker, "wait", 124, stops},
		{"timeout 5", daemon, "sleep 300", 124, stops},
		{"timeout -s HUP 5", worker, "wait", 124, stops},
		{"timeout -s KILL 5", worker, "wait", 137, stops},
		{"timeout -k 0.1 5", worker, "trap '' TERM; sleep 300", 137, stops},
		{"timeout --foreground -s KILL 5", daemon, "sleep 300", 137, stops},
		{"timeout --preserve-status 5", worker, "wait", 143, stops},
		{"timeout --preserve-status 5", worker, "trap 'exit 3' TERM; sleep 300", 3, stops},

		// Behind another program, timeout is not recognized.
		{"env timeout 5", daemon, "sleep 300", 124, survives},
	}
	server := holdfasttest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	var runs sync.WaitGroup // the cases mostly sleep, so they all run at the same time
	for i, c := range cases {
		runs.Go(func() {
			script := c.start + ` sh -c 'echo $$ >pid; exec sleep 300' & `
			if c.start == daemon {
				script += "wait; " // until setsid has exited, its child is a worker
			}
			script += "until test -s pid; do sleep 0.1; done; " + c.end
			args := append([]string{"run", "--server", server.URL(), "-k", strconv.Itoa(i), "--exp", "5m", "--"}, strings.Fields(c.wrapper)...)
			run := exec.CommandContext(ctx, "holdfast", append(args, "sh", "-c", script)...)
			run.Dir = t.TempDir()
			if err := run.Run(); run.ProcessState.ExitCode() != c.status {
				t.Errorf("%+v: holdfast run ended with %v", c, err)
			}
			text, readErr := os.ReadFile(filepath.Join(run.Dir, "pid"))
			pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
			if err != nil {
				t.Errorf("%+v: got %q, %v; want the PID of the process", c, text, readErr)
				return
			}
			if survived := syscall.Kill(pid, syscall.SIGKILL) == nil; survived != c.want {
				t.Errorf("%+v: the process survived: %t", c, survived)
			}
		})
	}
	runs.Wait()
}
