package netns

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func twoHosts(t *testing.T, dir string) (n *Network, a, b *Host) {
	Need(t)
	n, err := New(dir, "a", "b")
	must(t, err)
	t.Cleanup(n.Close)
	return n, n.Host("a"), n.Host("b")
}

func TestFaultsAreSilent(t *testing.T) {
	_, a, b := twoHosts(t, t.TempDir())
	listener, err := b.Listen(80)
	must(t, err)
	defer listener.Close()
	dial := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		conn, err := a.DialContext(ctx, "tcp", "b:80")
		if err != nil {
			return err
		}
		return conn.Close()
	}
	wantSilence := func(fault string) {
		t.Helper()
		err := dial(200 * time.Millisecond)
		if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
			t.Errorf("dial with %s: got %v, want a timeout", fault, err)
		}
	}
	for _, match := range []string{From(a), Percent(100)} {
		must(t, b.Drop(match))
		wantSilence(match)
		must(t, b.Drop())
		must(t, dial(time.Minute))
	}
	must(t, b.PowerOff())
	wantSilence("the power off")
	must(t, b.PowerOn())
	if err := dial(time.Minute); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial after a restart: got %v, want connection refused", err)
	}
}

func TestHostsResolveEachOther(t *testing.T) {
	n, a, b := twoHosts(t, t.TempDir())
	wantAddress := func(want string) {
		t.Helper()
		out, err := a.Command("getent", "hosts", b.FullName()).CombinedOutput()
		if !strings.HasPrefix(string(out), want+" ") {
			t.Errorf("got %q, %v; want %s", out, err, want)
		}
	}
	wantAddress("10.0.0.2")
	must(t, errors.Join(n.UseNameServers(a), b.PowerOff(), b.ChangeAddr(), b.PowerOn()))
	wantAddress("10.0.0.3")
}

func TestProcessesDieWithTheTest(t *testing.T) {
	const variable = "HOLDFAST_TEST_NETNS_DIR"
	if dir := os.Getenv(variable); dir != "" {
		_, a, _ := twoHosts(t, dir)
		command := a.Command("sh", "-c", "setsid sleep 120 & echo started; wait")
		command.Stdout = os.Stdout
		must(t, command.Run())
		return
	}
	Need(t)
	read, write, err := os.Pipe()
	must(t, err)
	defer read.Close()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name())
	child.Env = append(os.Environ(), variable+"="+t.TempDir())
	child.Stdout = write
	must(t, errors.Join(child.Start(), write.Close(), read.SetDeadline(time.Now().Add(time.Minute))))
	line, err := bufio.NewReader(read).ReadString('\n')
	if line != "started\n" {
		t.Fatalf("got %q, %v; want started", line, err)
	}
	must(t, child.Process.Kill())
	child.Wait() // reports the signal
	if _, err := io.ReadAll(read); err != nil {
		t.Errorf("a process on the host keeps its output open: %v", err)
	}
}
