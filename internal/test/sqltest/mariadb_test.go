package sqltest

import (
	"bytes"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/test/redistest"
)

// openMariaDB starts a MariaDB server for the time of the test and opens an
// empty database on it. The server listens on a socket in its directory only.
func openMariaDB(t *testing.T, parameters string) *sql.DB {
	t.Helper()
	dir, err := os.MkdirTemp("", "mariadb") // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	data, socket := filepath.Join(dir, "data"), filepath.Join(dir, "socket")
	var user []string
	if os.Getuid() == 0 {
		user = []string{"--user=root"}
	}
	install := exec.Command("mariadb-install-db", append([]string{"--no-defaults", "--datadir=" + data,
		"--auth-root-authentication-method=normal", "--skip-test-db"}, user...)...)
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("mariadb-install-db (Debian: apt-get install mariadb-server): %v\n%s", err, output)
	}

	var output bytes.Buffer
	server := exec.Command(serverPath(), append([]string{"--no-defaults", "--datadir=" + data, "--socket=" + socket,
		"--pid-file=" + filepath.Join(dir, "pid"), "--skip-networking"}, user...)...)
	server.Stdout, server.Stderr = &output, &output
	server.SysProcAttr = redistest.KillWithParent()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		_ = server.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		_ = server.Process.Kill()
		<-exited
	})

	db, err := sql.Open("mysql", "root@unix("+socket+")/mysql?"+parameters)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	for end := time.Now().Add(time.Minute); db.Ping() != nil; time.Sleep(20 * time.Millisecond) {
		select {
		case <-exited:
			t.Fatalf("MariaDB ended at once: %s", &output)
		default:
		}
		if time.Now().After(end) {
			_ = server.Process.Kill()
			<-exited
			t.Fatalf("MariaDB does not answer: %s", &output)
		}
	}
	db.SetMaxOpenConns(1) // USE is for one connection
	if _, err := db.Exec("CREATE DATABASE fence"); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("USE fence"); err != nil {
		t.Fatal(err)
	}
	return db
}

// serverPath returns the path of the server, which Debian installs outside the
// PATH of ordinary users.
func serverPath() string {
	if path, err := exec.LookPath("mariadbd"); err == nil {
		return path
	}
	return "/usr/sbin/mariadbd"
}
