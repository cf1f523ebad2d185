package main

import (
	"encoding/binary"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// supervisor emulates the systemd socket of a unit with NotifyAccess=main. It learns the sender of
// each message and ignores those from other processes.
type supervisor struct {
	t *testing.T
	*net.UnixConn
}

func newSupervisor(t *testing.T, name string) *supervisor {
	t.Helper()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	raw, err := socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(raw.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1)
	}), err); err != nil {
		t.Fatal(err)
	}
	return &supervisor{t, socket}
}

// next returns the next message that is not empty, and the process that has sent it.
func (s *supervisor) next() (states []string, pid int) {
	s.t.Helper()
	text, control := make([]byte, 4096), make([]byte, 1000)
	s.SetReadDeadline(time.Now().Add(testTimeout))
	n, nc, _, _, err := s.ReadMsgUnix(text, control)
	if err != nil {
		s.t.Fatal(err)
	}
	messages, err := syscall.ParseSocketControlMessage(control[:nc])
	if err != nil {
		s.t.Fatal(err)
	}
	for _, m := range messages {
		if m.Header.Type == syscall.SCM_CREDENTIALS {
			pid = int(binary.NativeEndian.Uint32(m.Data))
		}
	}
	return strings.Split(strings.TrimSpace(string(text[:n])), "\n"), pid
}

func TestMessagesToSystemdAreThoseOfItsOwnProgram(t *testing.T) {
	t.Parallel()
	program := needs.Program(t, "systemd", "systemd-notify")
	for _, name := range []string{t.TempDir() + "/notify", "@holdfast-test-" + t.Name()} {
		s := newSupervisor(t, name)
		environment := append(os.Environ(), "NOTIFY_SOCKET="+name)
		theirs := exec.Command(program, "--no-block", "--ready", "--status=ready", "WATCHDOG=1", "STOPPING=1")
		theirs.Env = environment
		if out, err := theirs.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		want, _ := s.next()

		ours := exec.Command("holdfast", "serve", "-N", "-p", "0")
		ours.Env = append(environment, "WATCHDOG_USEC=200000")
		if err := ours.Start(); err != nil {
			t.Fatal(err)
		}
		defer ours.Process.Kill()
		var got []string
		for len(got) < len(want) {
			states, pid := s.next()
			if pid != ours.Process.Pid {
				t.Errorf("process %d has sent %q; the server is %d", pid, states, ours.Process.Pid)
			}
			for _, state := range states {
				if !slices.Contains(want, state) {
					t.Fatalf("%q is not among %q", state, want)
				}
				if !slices.Contains(got, state) {
					got = append(got, state)
				}
			}
			if len(got) == len(want)-1 {
				ours.Process.Signal(syscall.SIGTERM)
			}
		}
		if err := ours.Wait(); err != nil {
			t.Error(err)
		}
	}
}
