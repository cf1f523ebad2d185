package fence_test

import (
	"database/sql"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/fence"
)

// These tests run the SQL statements that the manual prints, with a former owner whose fencing token
// is 17 and a new owner whose token is 18.
const formerOwner, newOwner = 17, 18

// printed returns the first match of pattern in a file of the repository.
func printed(t *testing.T, path, pattern string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(pattern).Find(text)
	if found == nil {
		t.Fatalf("%s has no statement that matches %s", path, pattern)
	}
	return string(found)
}

// tokenColumn holds the two statements for a token column, as one file prints them. Both return
// fence.ErrStale if they match no row.
type tokenColumn struct {
	record func(version uint64) error
	write  func(version uint64, total int64) error
}

// onEachTokenColumn runs test with the statements of each file, on both databases. The invoice's
// total starts at 100.
func onEachTokenColumn(t *testing.T, test func(t *testing.T, db *sql.DB, column tokenColumn)) {
	onEach(t, func(t *testing.T, db *sql.DB) {
		for _, path := range []string{"docs/fencing-tokens.md", "docs/go.md", "fence/sql.go"} {
			t.Run(path, func(t *testing.T) {
				run(t, db, `DELETE FROM invoice`)
				run(t, db, `INSERT INTO invoice (id, total, version) VALUES (2031, 100, 0)`)
				exec := func(begin string, version uint64, placeholders *strings.Replacer, args ...any) error {
					statement := printed(t, path, begin+"[^`\n]*")
					if strings.Contains(statement, "id = 2031") { // it has named parameters, and none for the ID
						statement, args = placeholders.Replace(statement), args[:len(args)-1]
					}
					return fence.Exec(t.Context(), db, token("invoice/2031", version), statement, args...)
				}
				test(t, db, tokenColumn{
					record: func(version uint64) error {
						return exec("UPDATE invoice SET version", version, strings.NewReplacer(":version", "$1"), version, 2031)
					},
					write: func(version uint64, total int64) error {
						return exec("UPDATE invoice SET total", version, strings.NewReplacer(":total", "$1", ":version", "$2"), total, version, 2031)
					},
				})
			})
		}
	})
}

const selectTotal = `SELECT total FROM invoice WHERE id = 2031`

func TestPrintedUpdateFencesAProgramThatOnlyWrites(t *testing.T) {
	onEachTokenColumn(t, func(t *testing.T, db *sql.DB, column tokenColumn) {
		want(t, "the new owner", column.write(newOwner, 18), nil)
		want(t, "the former owner", column.write(formerOwner, 17), fence.ErrStale)
		if total := number(t, db, selectTotal); total != 18 {
			t.Errorf("the total is %d; want 18", total)
		}
	})
}

// The former owner resumes between the new owner's read and its write.
func TestPrintedUpdatesLoseNoChangeAfterARead(t *testing.T) {
	onEachTokenColumn(t, func(t *testing.T, db *sql.DB, column tokenColumn) {
		want(t, "the former owner's token", column.record(formerOwner), nil)
		formerRead := number(t, db, selectTotal)
		want(t, "the new owner's token", column.record(newOwner), nil)
		newRead := number(t, db, selectTotal)
		want(t, "the former owner's write", column.write(formerOwner, formerRead+1), fence.ErrStale)
		want(t, "the former owner's token, again", column.record(formerOwner), fence.ErrStale)
		want(t, "the new owner's write", column.write(newOwner, newRead+10), nil)
		if total := number(t, db, selectTotal); total != 110 {
			t.Errorf("the total is %d; want 110", total)
		}
	})
}

// The former owner pauses inside its transaction, between the check and the write. SQLite cannot
// show this fault, because it runs one writing transaction at a time.
func TestPrintedTransactionIsAtomic(t *testing.T) {
	const page = "docs/fencing-tokens.md"
	db := openPostgres(t)
	run(t, db, printed(t, page, `(?s)CREATE TABLE IF NOT EXISTS holdfast_fence .*?\n\)`))
	run(t, db, `CREATE TABLE invoice AS SELECT 2031 AS id, 100 AS total`)
	first := printed(t, page, "INSERT INTO holdfast_fence[^`]*")
	// add adds amount to the total, and calls pause between its read and its write.
	add := func(version uint64, amount int, pause func()) error {
		tx, err := db.BeginTx(t.Context(), nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := fence.Exec(t.Context(), tx, token("invoice/2031", version), first, "invoice/2031", version); err != nil {
			return err
		}
		var total int
		if err := tx.QueryRow(selectTotal).Scan(&total); err != nil {
			return err
		}
		pause()
		_, err = tx.Exec(`UPDATE invoice SET total = $1 WHERE id = 2031`, total+amount)
		return errors.Join(err, tx.Commit())
	}

	run(t, db, `INSERT INTO holdfast_fence VALUES ('invoice/2031', 16)`)
	result := make(chan error, 1)
	err := add(formerOwner, 1, func() {
		go func() { result <- add(newOwner, 10, func() {}) }()
		eventually(t, "the new owner finishes or waits", func() bool {
			const waiting = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`
			return len(result) == 1 || number(t, db, waiting) == 1
		})
	})
	if err != nil {
		t.Fatal("the paused owner:", err)
	}
	want(t, "the new owner", <-result, nil)
	want(t, "the former owner's next transaction", add(formerOwner, 1, func() {}), fence.ErrStale)
	if total := number(t, db, selectTotal); total != 111 {
		t.Errorf("the total is %d; want 111, which includes both owners' changes", total)
	}
}
