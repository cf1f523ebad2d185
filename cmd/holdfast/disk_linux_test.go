package main

import (
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// runWithMount runs a shell script, and returns its output. $1 is a mount that is visible only to the script.
func runWithMount(t *testing.T, dir, script string) string {
	t.Helper()
	if out, err := exec.Command("unshare", "-m", "mount", "--bind", dir, dir).CombinedOutput(); err != nil {
		t.Skipf("this test needs the right to mount: %v\n%s", err, out)
	}
	out, err := exec.Command("unshare", "-m", "sh", "-c", script, "sh", dir).CombinedOutput()
	if err != nil {
		t.Logf("%v", err)
	}
	return string(out)
}

// The kernel often makes a failed disk read-only. Its data must still be readable for a backup.
func TestBackupFromAReadOnlyDisk(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	said := runWithMount(t, dir, `
		holdfast serve -p 0 --data-dir "$1/data" 2>"$1/log" & server=$!
		until url=$(grep -o 'http://[^" ]*' "$1/log"); do sleep 0.05; done
		holdfast lock --server "$url" --uid u --exp 1h kept
		kill $server; wait $server
		mount --bind "$1" "$1" && mount -o remount,ro,bind "$1" || exit 1
		holdfast serve -p 0 --data-dir "$1/data"
		TMPDIR=/dev/shm
		export TMPDIR
		holdfast backup --data-dir "$1/data" | grep -c kept`)
	if !strings.Contains(said, "read-only file system") || !strings.HasSuffix(said, "\n1\n") || strings.Contains(said, "remove this node") {
		t.Errorf("got %s, want the reason, and a backup with the key", said)
	}
}

func TestBackupFromADiskWithoutFreeInodes(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	said := runWithMount(t, t.TempDir(), `
		mount -t tmpfs -o size=200m,nr_inodes=64 tmpfs "$1" || exit 1
		holdfast serve -p 0 --data-dir "$1/data" 2>"$1/log" & server=$!
		until url=$(grep -so 'http://[^" ]*' "$1/log"); do sleep 0.05; done
		holdfast lock --server "$url" --uid u --exp 1h kept
		kill $server; wait $server
		LC_ALL=C touch $(seq -f "$1/%g" 64) 2>&1 | tail -n 1
		holdfast backup --data-dir "$1/data" | grep -c kept`)
	if !strings.HasSuffix(said, "No space left on device\n1\n") {
		t.Errorf("got %s, want a full disk, and a backup with the key", said)
	}
}

func TestStartOnADiskThatIsTooSmall(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	said := runWithMount(t, t.TempDir(), `
		mount -t tmpfs -o size=40m tmpfs "$1" || exit 1
		holdfast serve -p 0 --data-dir "$1/data"`)
	if !strings.Contains(said, "no space left on device") || !strings.Contains(said, "at least 64 MiB") {
		t.Errorf("got %s, want the reason, and how much room it needs", said)
	}
}

func TestStartOnAFullDisk(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	said := runWithMount(t, dir, `
		mount -t tmpfs -o size=16k tmpfs "$1" || exit 1
		holdfast serve -p 0 --data-dir "$1/data"`)
	if !strings.Contains(said, "no space left on device") || !strings.Contains(said, "free some space") {
		t.Errorf("got %s, want the reason, and to make room", said)
	}
}
