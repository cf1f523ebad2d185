package commands

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal returns the first lines that run prints to a terminal of unknown width.
func onTerminal(t *testing.T, lines int, run func() error) []string {
	t.Helper()
	got := onTerminalOfWidth(t, 0, run)
	if len(got) < lines {
		t.Fatalf("got %q, want %d lines", got, lines)
	}
	return got[:lines]
}

// onTerminalOfWidth returns the lines that run prints to a terminal with the given number of columns.
func onTerminalOfWidth(t *testing.T, width int, run func() error) []string {
	t.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	number, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(width)}); err != nil {
		t.Fatal(err)
	}
	printed := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(ours) // fails with EIO when the terminal is closed
		printed <- text
	}()
	stdout := os.Stdout
	os.Stdout = terminal
	err = run()
	os.Stdout = stdout
	terminal.Close()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(<-printed), "\r\n"), "\r\n")
}

// podUID is a uid as "holdfast run" generates it in a Kubernetes pod.
const podUID = "billing-7d9f8c6b5-x2k4q/4711/MMENJTNMRF5WBYLTDO4R6LEJSR"

// wantScreen compares what run prints to a terminal of 80 columns with want, which starts with a
// newline.
func wantScreen(t *testing.T, run func() error, want string) {
	t.Helper()
	if got := "\n" + strings.Join(onTerminalOfWidth(t, 80, run), "\n"); got != want {
		t.Errorf("got:%s\nwant:%s", got, want)
	}
}
