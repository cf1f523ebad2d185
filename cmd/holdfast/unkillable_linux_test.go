package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/needs"
)

// Without CAP_KILL, holdfast cannot signal a process of another user, like one started with sudo.
func TestRunExitsAfterALostLockAlthoughAProcessSurvives(t *testing.T) {
	t.Parallel()
	setpriv := needs.Program(t, "util-linux", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	server := holdfasttest.Start(t)
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	job := `setpriv --reuid 65534 sh -c 'echo $$; exec sleep 600' >pid 2>&1 & wait`
	run := exec.CommandContext(ctx, setpriv, "--bounding-set", "-kill", "--inh-caps", "-kill",
		"holdfast", "run", "--server", server.URL(), "-k", "job", "--exp", "6s", "--", "sh", "-c", job)
	var stderr strings.Builder
	run.Dir, run.Stderr = dir, &stderr
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	apitest.Eventually(t, func() string {
		text, err := os.ReadFile(filepath.Join(dir, "pid"))
		if err != nil {
			return err.Error()
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			return "the job has written " + string(text)
		}
		t.Cleanup(func() { syscall.Kill(pid, syscall.SIGKILL) })
		return ""
	})

	locks, err := client.New(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if _, err := locks.Force(ctx, holdfast.ForceRequest{Key: "job", Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	err = run.Wait()
	if run.ProcessState.ExitCode() != 76 || !strings.Contains(stderr.String(), "cannot kill") {
		t.Errorf("holdfast run ended with %v, want status 76 and the surviving process:\n%s", err, &stderr)
	}
}

func TestUnkillableProcessHoldsTheLockOnlyUntilKillAfter(t *testing.T) {
	t.Parallel()
	setpriv := needs.Program(t, "util-linux", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	const worker = `setpriv --reuid 65534 sh -c 'echo $$; exec sleep 600' 2>&1`
	for name, job := range map[string]string{"worker": worker + " & wait", "command": "exec " + worker} {
		t.Run(name, func(t *testing.T) {
			server := holdfasttest.Start(t)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			run := exec.CommandContext(ctx, setpriv, "--bounding-set", "-kill", "--inh-caps", "-kill",
				"holdfast", "run", "--server", server.URL(), "-k", "job", "--exp", "1h", "--kill-after", "100ms", "--", "sh", "-c", job)
			var stderr strings.Builder
			run.Stderr = &stderr
			stdout, err := run.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := run.Start(); err != nil {
				t.Fatal(err)
			}
			var pid int
			if _, err := fmt.Fscan(stdout, &pid); err != nil {
				t.Fatal(err)
			}
			defer syscall.Kill(pid, syscall.SIGKILL)
			if err := run.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if err := run.Wait(); err == nil || !strings.Contains(stderr.String(), "cannot kill") {
				t.Errorf("holdfast run ended with %v, want a failure and the surviving process:\n%s", err, &stderr)
			}
			if held, err := server.Check(t.Context(), []string{"job"}); held || err != nil {
				t.Errorf("the key is held: %t (error %v), want false", held, err)
			}
		})
	}
}
