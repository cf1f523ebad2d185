package fence_test

import (
	"database/sql"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// A time limit sends SIGTERM to psql, but PostgreSQL keeps executing the statement.
func TestStoppedPsqlCommitsNothingWithTheDocumentedFlag(t *testing.T) {
	psql := needs.Program(t, "postgresql-client", "psql")
	remedy := strings.Split(printed(t, "docs/holdfast-run.md", "\\| `psql` \\| Pass `[^`]*`"), "`")[3]
	for name, test := range map[string]struct {
		flags []string
		rows  int
	}{
		"as printed":       {strings.Fields(remedy), 0},
		"without the flag": {nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			db := openPostgres(t)
			run(t, db, `CREATE TABLE report (id int)`)
			var database string
			if err := db.QueryRow(`SELECT current_database()`).Scan(&database); err != nil {
				t.Fatal(err)
			}
			// The statement hangs for as long as this transaction holds the advisory lock.
			blocker, err := db.Begin()
			if err != nil {
				t.Fatal(err)
			}
			defer blocker.Rollback()
			if _, err := blocker.Exec(`SELECT pg_advisory_xact_lock(1)`); err != nil {
				t.Fatal(err)
			}

			args := append(test.flags, "--no-psqlrc", "-c", `INSERT INTO report SELECT 1 FROM pg_advisory_xact_lock(1)`, address(database))
			job := exec.CommandContext(t.Context(), psql, args...)
			if err := job.Start(); err != nil {
				t.Fatal(err)
			}
			const sessions = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'psql'`
			awaitCount(t, db, sessions+` AND wait_event = 'advisory'`, 1)
			if err := job.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if err := job.Wait(); err == nil {
				t.Fatal("psql succeeded, want it to be terminated")
			}
			if err := blocker.Rollback(); err != nil {
				t.Fatal(err)
			}
			awaitCount(t, db, sessions, 0)
			awaitCount(t, db, `SELECT count(*) FROM report`, test.rows)
		})
	}
}

// awaitCount waits until query returns the number want.
func awaitCount(t *testing.T, db *sql.DB, query string, want int) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		var got int
		if err := db.QueryRow(query).Scan(&got); err != nil {
			t.Fatal(err)
		}
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: got %d, want %d", query, got, want)
		}
	}
}
