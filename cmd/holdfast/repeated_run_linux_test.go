package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/holdfasttest"
	"holdfast/internal/test/needs"
)

func TestRepeatedRunQuestionsTheScheduleOnlyWithoutATerminal(t *testing.T) {
	t.Parallel()
	needs.Integration(t)
	server := holdfasttest.Start(t)
	schedule := fmt.Sprintf("0 %d * * * UTC", time.Now().UTC().Add(-3*time.Hour).Hour())
	command := func(flags ...string) *exec.Cmd {
		args := append([]string{"run", "--server", server.URL(), "-k", "report", "--schedule", schedule}, flags...)
		return exec.CommandContext(t.Context(), "holdfast", append(args, "--", "true")...)
	}
	if out, err := command().CombinedOutput(); err != nil {
		t.Fatalf("the first run failed: %v: %s", err, out)
	}
	time.Sleep(3 * time.Second) // starts within two seconds of each other count as one

	openPipe := func(t *testing.T) (ours, theirs *os.File) {
		ours, theirs, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		return ours, theirs
	}
	const (
		// The owner and the time are missing if the lookup takes more than a second.
		onlyDone = `^holdfast: "report/\S+" is already done(, by [^;\n]+)?\n$`
		warning  = `is already done.*--schedule seems to lack`
	)
	for _, test := range []struct {
		name  string
		open  func(*testing.T) (ours, theirs *os.File)
		flags []string
		want  string
	}{
		{"a terminal", openTerminal, nil, onlyDone},
		{"a terminal with -q", openTerminal, []string{"-q"}, `^$`},
		{"a scheduler", openPipe, nil, warning},
		{"a scheduler with -q", openPipe, []string{"-q"}, warning},
	} {
		t.Run(test.name, func(t *testing.T) {
			ours, theirs := test.open(t)
			defer ours.Close()
			run := command(test.flags...)
			run.Stdout, run.Stderr = theirs, theirs
			err := run.Run()
			theirs.Close()
			if got := run.ProcessState.ExitCode(); got != exit.Done {
				t.Errorf("got status %d (%v), want %d", got, err, exit.Done)
			}
			out, err := io.ReadAll(ours)
			if err != nil && !errors.Is(err, syscall.EIO) { // a closed terminal returns EIO instead of EOF
				t.Fatal(err)
			}
			if !regexp.MustCompile(test.want).Match(out) {
				t.Errorf("got the output %q, want a match for %q", out, test.want)
			}
		})
	}
}
