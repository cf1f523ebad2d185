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
	"holdfast/internal/test/apitest"
)

// scriptRun is a "holdfast run" process that runs a shell script under the key "job". It has its own
// server and working directory, and writes its messages to the file "stderr".
type scriptRun struct {
	*exec.Cmd
	t      *testing.T
	server *holdfasttest.Server
}

// idleScript is available to every script as "sh idle.sh NAME". It writes its PID to NAME.pid, and
// does nothing else.
const idleScript = "echo $$ >$1.pid; exec sleep 600"

// awaitFinish is a script that runs until the test calls finish.
const awaitFinish = "until test -e finish; do sleep 0.1; done"

// countTerms is a script that survives SIGTERM, and adds a line to the file "terms" for each one.
const countTerms = "trap 'echo >>terms' TERM; echo $$ >counter.pid; " + awaitFinish

// newScriptRun returns a run that has not started yet. The wrapper is a command that executes holdfast.
func newScriptRun(t *testing.T, flags, script string, wrapper ...string) *scriptRun {
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	t.Cleanup(cancel)
	dir := t.TempDir()
	key := "job"
	if strings.Contains(flags, "--local") {
		key = dir // local keys are shared by the whole machine
	}
	args := append(wrapper, strings.Fields("holdfast run "+flags)...)
	args = append(args, "-k", key, "--", "sh", "-c", script)
	r := &scriptRun{Cmd: exec.CommandContext(ctx, args[0], args[1:]...), t: t, server: holdfasttest.Start(t)}
	r.Dir = dir
	r.Env = append(os.Environ(), "WORK="+dir, "HOLDFAST_SERVER="+r.server.URL())
	t.Cleanup(func() { killWith([]byte("WORK=" + dir + "\x00")) })
	r.write("idle.sh", idleScript)
	r.write("count-terms.sh", countTerms)
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stderr.Close() })
	r.Stderr = stderr
	return r
}

func (r *scriptRun) start() *scriptRun {
	r.t.Helper()
	if err := r.Start(); err != nil {
		r.t.Fatal(err)
	}
	return r
}

func (r *scriptRun) write(name, text string) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.Dir, name), []byte(text), 0o644); err != nil {
		r.t.Fatal(err)
	}
}

func (r *scriptRun) finish() { r.write("finish", "") }

// read returns the content of a file, or "" if the file does not exist.
func (r *scriptRun) read(name string) string {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.Dir, name))
	if err != nil && !os.IsNotExist(err) {
		r.t.Fatal(err)
	}
	return string(text)
}

// await waits until the file contains text.
func (r *scriptRun) await(name, text string) {
	r.t.Helper()
	apitest.Eventually(r.t, func() string {
		if got := r.read(name); !strings.Contains(got, text) {
			return "got " + strconv.Quote(got) + " in " + name + ", want " + strconv.Quote(text)
		}
		return ""
	})
}

// pid waits for the file NAME.pid, and returns the PID in it.
func (r *scriptRun) pid(name string) int {
	r.t.Helper()
	r.await(name+".pid", "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(r.read(name + ".pid")))
	if err != nil {
		r.t.Fatal(err)
	}
	return pid
}

func (r *scriptRun) signal(pid int, s syscall.Signal) {
	r.t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		r.t.Fatal(err)
	}
}

// wantRunning checks whether the processes that have written the files NAME.pid are still running.
func (r *scriptRun) wantRunning(want bool, names ...string) {
	r.t.Helper()
	for _, name := range names {
		if got := !strings.Contains("ZX", stateOfProcess(r.pid(name))); got != want {
			r.t.Errorf("%s is running: got %t, want %t; stderr:\n%s", name, got, want, r.read("stderr"))
		}
	}
}

// stateOfProcess returns the letter that ps shows, or "X" if the process does not exist.
func stateOfProcess(pid int) string {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return "X"
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return rest[:1]
}

func (r *scriptRun) isLocked(key string) bool {
	r.t.Helper()
	locked, err := r.server.Check(r.t.Context(), []string{key})
	if err != nil {
		r.t.Fatal(err)
	}
	return locked
}

func (r *scriptRun) wantLocked(key string, want bool) {
	r.t.Helper()
	if got := r.isLocked(key); got != want {
		r.t.Errorf("%s is locked: got %t, want %t; stderr:\n%s", key, got, want, r.read("stderr"))
	}
}

// wantStatus waits for the run to exit.
func (r *scriptRun) wantStatus(want int) {
	r.t.Helper()
	if err := r.Wait(); r.ProcessState.ExitCode() != want {
		r.t.Errorf("holdfast run ended with %v, want status %d; stderr:\n%s", err, want, r.read("stderr"))
	}
}

// wantCount checks how often the file contains text.
func (r *scriptRun) wantCount(name, text string, want int) {
	r.t.Helper()
	if got := r.read(name); strings.Count(got, text) != want {
		r.t.Errorf("got %q in %s, want %q %d times", got, name, text, want)
	}
}

// cli runs another holdfast command against the run's server, and returns its output.
func (r *scriptRun) cli(args string) string {
	r.t.Helper()
	command := exec.CommandContext(r.t.Context(), "holdfast", strings.Fields(args)...)
	command.Env = r.Env
	out, err := command.CombinedOutput()
	if err != nil {
		r.t.Fatalf("holdfast %s: %v: %s", args, err, out)
	}
	return string(out)
}

// runTogether runs subtests that mostly wait at the same time, regardless of -parallel.
func runTogether(t *testing.T, cases map[string]func(*testing.T)) {
	var running sync.WaitGroup
	for name, test := range cases {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}
