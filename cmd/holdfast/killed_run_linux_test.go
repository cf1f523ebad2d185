package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/holdfasttest"
	"holdfast/internal/test/needs"
)

// stubbornJob is a script whose worker ignores SIGTERM, like a service that is slow to shut down.
// The script creates the file "supervised" when it receives SIGUSR1.
const stubbornJob = `
trap 'touch supervised' USR1
(trap '' TERM; exec sh -c 'echo $$ >worker; exec sleep 300') &
until wait; do :; done
`

func TestKillingARunEndsTheProcessGroupOfItsCommand(t *testing.T) {
	t.Parallel()
	needs.Integration(t)
	server := holdfasttest.Start(t)
	for name, test := range map[string]struct {
		args       string // between the key and the job
		terminate  bool   // SIGTERM ends the script before SIGKILL is sent
		wholeGroup bool   // SIGKILL goes to the process group of holdfast run
	}{
		"the process":          {args: "--"},
		"its process group":    {args: "--", wholeGroup: true},
		"during the shutdown":  {args: "--", terminate: true, wholeGroup: true},
		"with --keep-going":    {args: "--keep-going --"},
		"with a nested run":    {args: "-- holdfast run -k inner --exp 5m --"},
		"with a scheduled job": {args: "--schedule @hourly --"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			args := append([]string{"run", "-k", name, "--exp", "5m"}, strings.Fields(test.args)...)
			run := exec.CommandContext(t.Context(), "holdfast", append(args, "sh", "-c", stubbornJob)...)
			run.Dir, run.Env = dir, append(os.Environ(), "HOLDFAST_SERVER="+server.URL())
			run.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			if err := run.Start(); err != nil {
				t.Fatal(err)
			}
			defer run.Wait()
			defer run.Process.Kill()
			send := func(pid int, s syscall.Signal) {
				if err := syscall.Kill(pid, s); err != nil {
					t.Fatal(err)
				}
			}

			var worker int
			awaitCondition(t, "the worker to start", func() bool {
				text, err := os.ReadFile(filepath.Join(dir, "worker"))
				if err == nil {
					worker, err = strconv.Atoi(strings.TrimSpace(string(text)))
				}
				return err == nil
			})
			script, err := unix.Getpgid(worker)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if isRunning(worker) {
					send(worker, syscall.SIGKILL)
				}
			}()
			// A forwarded signal shows that holdfast run has finished starting the command.
			send(run.Process.Pid, syscall.SIGUSR1)
			awaitCondition(t, "SIGUSR1 to be forwarded", func() bool {
				_, err := os.Stat(filepath.Join(dir, "supervised"))
				return err == nil
			})

			if test.terminate {
				send(run.Process.Pid, syscall.SIGTERM)
				awaitCondition(t, "the script to exit", func() bool { return !isRunning(script) })
			}
			if !isRunning(worker) {
				t.Fatal("the worker has exited, want it to run until holdfast run is killed")
			}
			if test.wholeGroup {
				send(-run.Process.Pid, syscall.SIGKILL)
			} else {
				send(run.Process.Pid, syscall.SIGKILL)
			}
			awaitCondition(t, "the worker to be killed", func() bool { return !isRunning(worker) })
		})
	}
}

// isRunning reports whether the process pid exists and is not a zombie.
func isRunning(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// awaitCondition fails the test unless condition becomes true within testTimeout.
func awaitCondition(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s", testTimeout, what)
		}
	}
}
