package commands

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"holdfast"
)

// onTerminal returns the lines that run prints to a terminal.
func onTerminal(t *testing.T, lines int, run func() error) []string {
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
	stdout := os.Stdout
	os.Stdout = terminal
	err = run()
	os.Stdout = stdout
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for in := bufio.NewScanner(ours); len(got) < lines && in.Scan(); {
		got = append(got, strings.TrimSpace(in.Text()))
	}
	return got
}

// The table shows the TTL of expired holds and marks inexact times, but still fits into 100
// columns.
func TestHistoryOnATerminal(t *testing.T) {
	begin := time.Date(2026, 12, 21, 2, 10, 0, 0, time.Local)
	const version = 1795398381566575
	history := holdfast.History{Holds: []holdfast.PastHold{
		{UID: "ci-runner-17", Version: version + 1, From: begin.Add(time.Hour), Until: begin.Add(2 * time.Hour), End: holdfast.EndUnlocked, Exp: time.Minute},
		{UID: "ci-runner-18", Version: version, From: begin, Until: begin.Add(25 * time.Minute), End: holdfast.EndExpired, Waited: 25 * time.Minute, Exp: 90 * time.Second, TwoClocks: true},
	}}
	rows := historyRows(history, holdfast.HistoryRequest{})
	var got []string
	said := stderrOf(t, func() error {
		got = onTerminal(t, 3, func() error { return printHistory(rows, true) })
		return nil
	})
	want := []string{
		"STATE UID VERSION FROM UNTIL WAITED END EXP",
		"held ci-runner-17 1795398381566576 2026-12-21 03:10:00 04:10:00 - unlocked",
		"held ci-runner-18 1795398381566575 ~2026-12-21 02:10:00 02:35:00 25m0s expired 1m30s",
	}
	for i, line := range got {
		if strings.Join(strings.Fields(line), " ") != want[i] || utf8.RuneCountInString(line) > 100 {
			t.Errorf("got %s\nwant %s", line, want[i])
		}
	}
	if !strings.Contains(said, "~ marks times that may be inexact") {
		t.Errorf("stderr does not explain the mark: %s", said)
	}
}
