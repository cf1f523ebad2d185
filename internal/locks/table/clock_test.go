package table

import (
	"bytes"
	"testing"
	"time"

	"holdfast"
)

// A leader that sets its clock, or another leader, does not change how long a hold lasts.
func TestDurationsWhenClockIsSet(t *testing.T) {
	const begin = 1_900_000_000_000
	hour := time.Hour.Milliseconds()
	type command struct {
		process, time, set int64
		cmd                Command
	}
	lock := func(uid string) Command {
		return Command{Op: Lock, UID: uid, Keys: holdfast.Keys("k"), Exp: time.Second, Wait: true}
	}
	unlock := Command{Op: Unlock, UID: "a", Tokens: []holdfast.Token{{Key: "k", Version: 1}}}
	for name, test := range map[string]struct {
		commands  []command
		since     int64 // of the hold of a, by the clock of the leader at its end
		waited    int64 // before the grant to b
		twoClocks bool
	}{
		"a clock that runs": {[]command{{1, begin, 0, lock("a")}, {1, begin + 100, 0, lock("b")}, {1, begin + 600, 0, unlock}}, begin, 500, false},
		"set back by an hour": {
			[]command{{1, begin, 0, lock("a")}, {1, begin + 100, 0, lock("b")}, {1, begin + 600 - hour, -hour, unlock}}, begin - hour, 500, false,
		},
		"set forward, and then back": {
			[]command{{1, begin, 0, lock("a")}, {1, begin + 100 + hour, hour, lock("b")}, {1, begin + 600, 0, unlock}}, begin, 500, false,
		},
		"a clock that was set before": {
			[]command{{1, begin, hour, lock("a")}, {1, begin + 100, hour, lock("b")}, {1, begin + 600, hour, unlock}}, begin, 500, false,
		},
		"another leader, whose clock was set before": {
			[]command{{1, begin, 0, lock("a")}, {2, begin + 100, hour, lock("b")}, {2, begin + 600, hour, unlock}}, begin, 500, true,
		},
		"another leader, whose clock is behind": {
			[]command{{1, begin, 0, lock("a")}, {2, begin + 100 - hour, 0, lock("b")}, {2, begin + 600 - hour, 0, unlock}}, begin + 99 - hour, 500, true,
		},
		"a leader before 1.0, which logged no clock": {
			[]command{{0, begin, 0, lock("a")}, {0, begin + 100, 0, lock("b")}, {0, begin - 600, 0, unlock}}, begin, 0, false,
		},
	} {
		for _, snapshots := range []bool{false, true} {
			table := New(0)
			var out *Outcome
			for _, c := range test.commands {
				cmd := c.cmd
				cmd.Process, cmd.Time, cmd.ClockSteps = uint64(c.process), c.time, c.set
				out = table.Apply(&cmd)
				if snapshots {
					table = reread(t, table)
				}
			}
			past := out.History[0]
			if past.Since != test.since || past.TwoClocks != test.twoClocks || out.Grants[0].Waited != test.waited {
				t.Errorf("%s, snapshots %v: since %d, two clocks %v, waited %d, want %d, %v, %d",
					name, snapshots, past.Since-begin, past.TwoClocks, out.Grants[0].Waited, test.since-begin, test.twoClocks, test.waited)
			}
		}
	}
}

// reread writes a snapshot of a table, and reads it.
func reread(t *testing.T, table *Table) *Table {
	t.Helper()
	var file bytes.Buffer
	if _, err := table.Snapshot().WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	read, err := ReadSnapshot(&file)
	if err != nil {
		t.Fatal(err)
	}
	return read
}
