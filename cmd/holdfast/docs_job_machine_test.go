//go:build linux

package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"holdfast/holdfasttest"
)

// jobMachine runs shell commands in a directory that is also in $PATH, with a server of its own.
type jobMachine struct {
	t      *testing.T
	dir    string
	server string
}

func newJobMachine(t *testing.T) *jobMachine {
	return &jobMachine{t: t, dir: t.TempDir(), server: holdfasttest.Start(t).URL()}
}

// install writes an executable file.
func (m *jobMachine) install(name, text string) {
	m.t.Helper()
	// A child of a parallel test could inherit the open file, and executing it would then fail with
	// ETXTBSY. No process is forked while this lock is held.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o755); err != nil {
		m.t.Fatal(err)
	}
}

// read returns the content of a file, or "" if the file does not exist.
func (m *jobMachine) read(name string) string {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(m.dir, name))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		m.t.Fatal(err)
	}
	return string(text)
}

// awaitPID waits until a process has written its ID to the file name, and returns that ID. The
// process is killed when the test ends.
func (m *jobMachine) awaitPID(name string) int {
	m.t.Helper()
	awaitCondition(m.t, "a process ID in "+name, func() bool { return strings.HasSuffix(m.read(name), "\n") })
	pid, err := strconv.Atoi(strings.TrimSpace(m.read(name)))
	if err != nil {
		m.t.Fatal(err)
	}
	process, err := os.FindProcess(pid) // the handle cannot refer to a later process with this ID
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { process.Kill() })
	return pid
}

// groupOf returns the process group of the running process pid.
func (m *jobMachine) groupOf(pid int) int {
	m.t.Helper()
	group, err := syscall.Getpgid(pid)
	if err != nil {
		m.t.Fatal(err)
	}
	return group
}

// machineProcess is a command that a jobMachine has started.
type machineProcess struct {
	t       *testing.T
	command string
	cmd     *exec.Cmd
	exited  chan struct{}
}

// start starts a simple shell command, which replaces its shell. The output is logged if the test
// fails.
func (m *jobMachine) start(command string) *machineProcess {
	m.t.Helper()
	cmd := exec.Command("sh", "-c", "exec >>output 2>&1; exec "+command)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "HOLDFAST_SERVER="+m.server, "PATH="+m.dir+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	p := &machineProcess{t: m.t, command: command, cmd: cmd, exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		cmd.Wait() // status reads the result
	}()
	m.t.Cleanup(func() {
		cmd.Process.Kill()
		<-p.exited
		if m.t.Failed() && m.read("output") != "" {
			m.t.Logf("the commands printed:\n%s", m.read("output"))
			m.install("output", "")
		}
	})
	return p
}

// expect runs command, which must exit with the status want.
func (m *jobMachine) expect(want int, command string) {
	m.t.Helper()
	m.start(command).expect(want)
}

func (p *machineProcess) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatalf("%s: cannot send the signal %q: %v", p.command, s, err)
	}
}

// status waits for the process to exit. It returns -1 if a signal has terminated the process.
func (p *machineProcess) status() int {
	p.t.Helper()
	awaitCondition(p.t, "the end of "+p.command, func() bool {
		select {
		case <-p.exited:
			return true
		default:
			return false
		}
	})
	return p.cmd.ProcessState.ExitCode()
}

func (p *machineProcess) expect(want int) {
	p.t.Helper()
	if got := p.status(); got != want {
		p.t.Fatalf("%s: got status %d, want %d", p.command, got, want)
	}
}
