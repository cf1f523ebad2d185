package fence_test

import (
	"bufio"
	"database/sql"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/fence"
	"holdfast/internal/test/needs"
)

const python = "/usr/bin/python3" // which has Debian's packages

// Programs in Go and Python write under the same keys at the same time. Their versions are a clock
// minus a random delay, so that both are sometimes late.
func TestPythonAndGoProtectTheSameKeys(t *testing.T) {
	onEach(t, func(t *testing.T, db *sql.DB) {
		driver, address := pythonAddress(t, db)
		if exec.Command(python, "-c", "import sys; sys.exit(sys.version_info < (3, 11))").Run() != nil {
			needs.Missing(t, "this test needs Python 3.11")
		}
		if driver != "sqlite3" {
			needs.Packages(t, "python3-"+driver)
		}
		program, err := filepath.Abs("testdata/write.py")
		if err != nil {
			t.Fatal(err)
		}
		other := exec.CommandContext(t.Context(), python, program, driver, address)
		other.Env = append(os.Environ(), "PYTHONPATH=../../../../clients/python", "PYTHONDONTWRITEBYTECODE=1")
		other.Stderr = os.Stderr
		output, err := other.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		answers := bufio.NewReader(output)
		if _, err := answers.ReadString('\n'); err != nil { // the program is about to begin
			t.Fatal(err)
		}

		passed, refused := 0, 0
		for range 200 {
			version := uint64(time.Now().UnixMicro()) - rand.Uint64N(10_000)
			err := appendVersions(t.Context(), db, nil, tokens(token("\U0001f600", version), token("\uff5e", version)))
			switch {
			case err == nil:
				passed++
			case errors.Is(err, fence.ErrStale):
				refused++
			default:
				t.Error(err)
			}
		}
		summary, err := io.ReadAll(answers)
		if err != nil {
			t.Error(err)
		}
		if err := other.Wait(); err != nil {
			t.Errorf("Python: %v", err)
		}
		t.Logf("Go: %d passed, %d refused; Python: %s", passed, refused, summary)
		if passed == 0 || refused == 0 || strings.Contains(" "+string(summary), " 0 ") {
			t.Error("want accepted and refused writes from both programs")
		}
		wantInOrder(t, db)
	})
}

// pythonAddress returns the driver for a database, and the argument of its connect function.
func pythonAddress(t *testing.T, db *sql.DB) (driver, address string) {
	var number int
	var name string
	if db.QueryRow(`PRAGMA database_list`).Scan(&number, &name, &address) == nil {
		return "sqlite3", address
	}
	if err := db.QueryRow(`SELECT current_database()`).Scan(&name); err != nil {
		t.Fatal(err)
	}
	return "psycopg2", "host=" + postgres.dir + " user=fence dbname=" + name
}
