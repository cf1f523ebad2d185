package run

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestParseStatAcceptsAnyProcessName(t *testing.T) {
	const name = "a) R 1 (b\n"
	stat := "7 (" + name + ") T 5 6" + strings.Repeat(" 0", 16) + " 4711" + strings.Repeat(" 0", 10) + " 2 0\n"
	p, err := parseStat(7, stat)
	if err != nil {
		t.Fatal(err)
	}
	if p.name != name || p.running || p.parent != 5 || p.group != 6 || p.start != 4711 {
		t.Errorf("got %+v, want a stopped process %q with parent 5, group 6 and start 4711", p, name)
	}
	if !p.ignores(syscall.SIGINT) || p.ignores(syscall.SIGHUP) {
		t.Errorf("the mask of ignored signals is %b, want only SIGINT", p.ignored)
	}
	if _, err := parseStat(7, "7 (short) R 1"); err == nil {
		t.Error("a truncated line was accepted, want an error")
	}
}

func TestReusedPIDIsNotSignaled(t *testing.T) {
	sleep := exec.Command("sleep", "300")
	if err := sleep.Start(); err != nil {
		t.Fatal(err)
	}
	defer sleep.Process.Kill()
	current, err := readProcess(sleep.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	earlier := &process{processID: processID{pid: current.pid, start: current.start - 1}}
	if earlier.signal(syscall.SIGKILL, noGroup) {
		t.Error("a signal for an earlier process with the same PID was sent")
	}
	if !current.signal(syscall.SIGTERM, noGroup) {
		t.Fatal("the signal for the current process was not sent")
	}
	if err := sleep.Wait(); err == nil || err.Error() != "signal: terminated" {
		t.Errorf("the process ended with %v, want SIGTERM", err)
	}
}

func TestReusedPIDDoesNotAdoptUnrelatedProcesses(t *testing.T) {
	const self = 10
	child := &process{processID: processID{pid: 20, start: 500}, parent: self}
	grandchild := &process{processID: processID{pid: 21, start: 500}, parent: 20}
	unrelated := &process{processID: processID{pid: 22, start: 100}, parent: 20}
	children := childrenOf(self, []*process{unrelated, grandchild, child})
	if len(children) != 1 || len(child.children) != 1 || child.children[0] != grandchild {
		t.Errorf("got %d children and the grandchildren %v, want one child and only PID 21", len(children), child.children)
	}
}
