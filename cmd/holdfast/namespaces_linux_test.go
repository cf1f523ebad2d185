package main

import (
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// inNamespaces runs a shell script as root of new namespaces, with the program as file 3. It returns what the script prints.
func inNamespaces(t *testing.T, script string, flags ...string) string {
	t.Helper()
	unshare := needs.Program(t, "util-linux", "unshare")
	args := append(flags, "--map-root-user", "--mount")
	if out, err := exec.Command(unshare, append(args, "true")...).CombinedOutput(); err != nil {
		needs.Missing(t, "this test needs the permission to make namespaces: "+string(out))
	}
	script = "exec 3<" + needs.Program(t, "holdfast", "holdfast") + "\n" + script // it may be below /tmp
	out, err := exec.Command(unshare, append(args, "sh", "-c", script)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestLocalRunSaysThatItHasItsOwnTmp(t *testing.T) {
	t.Parallel()
	const warning = "holdfast: this process may have a private /tmp"
	run := "/proc/self/fd/3 run --local -q -k a -- true\n"
	if out := inNamespaces(t, run); out != "" {
		t.Errorf("with the /tmp of the machine: got %q, want nothing", out)
	}
	if out := inNamespaces(t, "mount -t tmpfs -o mode=1777 tmpfs /tmp\n"+run); !strings.HasPrefix(out, warning) {
		t.Errorf("with another /tmp: got %q, want %q", out, warning)
	}
	if out := inNamespaces(t, "mount -t tmpfs -o mode=1777 tmpfs /tmp\nmount -t proc proc /proc\n"+run, "--fork", "--pid"); !strings.HasPrefix(out, warning) {
		t.Errorf("in a sandbox with its own process 1: got %q, want %q", out, warning)
	}
}

func TestLocalRunSaysThatASandboxMustLetItWrite(t *testing.T) {
	t.Parallel()
	out := inNamespaces(t, "mount -t tmpfs -o ro,mode=1777 tmpfs /tmp\n/proc/self/fd/3 run --local -k a -- true || true")
	if want := "holdfast: mkdir /tmp/holdfast-0: read-only file system; in a sandbox, --local needs write access to this path\n"; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
}

func TestCleanerOfTmpLeavesLockedFilesAlone(t *testing.T) {
	t.Parallel()
	needs.Program(t, "systemd", "systemd-tmpfiles")
	out := inNamespaces(t, `mount -t tmpfs -o mode=1777 tmpfs /tmp
clean='echo d /tmp 1777 root root 0 | systemd-tmpfiles --clean -; echo files: $(find /tmp -type f | wc -l)'
/proc/self/fd/3 run --local -k a -- sh -c "$clean" 2>/dev/null
sh -c "$clean"`)
	if want := "files: 1\nfiles: 0\n"; out != want {
		t.Errorf("while a file is locked, and after it: got %q, want %q", out, want)
	}
}

// The first process of a container inherits all orphans.
func TestRunAsProcess1LeavesNoZombies(t *testing.T) {
	t.Parallel()
	out := inNamespaces(t, `mount -t proc proc /proc
exec /proc/self/fd/3 run --local -k "process 1 of $$ $(date +%s%N)" -- sh -c '
	(true &)
	for i in $(seq 1000); do
		zombies=$(cat /proc/[0-9]*/stat 2>/dev/null | grep -c ") Z 1 ")
		[ $zombies = 0 ] && break
		sleep 0.01
	done
	echo "$PPID has $zombies zombies"' 2>/dev/null`, "--fork", "--pid")
	if want := "1 has 0 zombies\n"; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
}

// Without a /proc for its PID namespace, run tracks only the process group, as it does on macOS.
func TestRunWithoutProcWaitsForTheProcessGroup(t *testing.T) {
	t.Parallel()
	out := inNamespaces(t, `mount -t tmpfs -o mode=1777 tmpfs /tmp
cd /tmp
cat >worker.sh <<'end'
trap 'sleep 0.2; echo cleaned up; exit' TERM
: >ready
while :; do sleep 0.01; done
end
run() {
	rm -f ready
	/proc/self/fd/3 run --local -k a "$@" 2>/dev/null
	echo "status $?"
}
await='until test -e ready; do sleep 0.01; done'
run -- sh -c "sh worker.sh & $await; exit 124"
run -- sh -c "sh worker.sh & $await; kill \$PPID; wait"
run --kill-after 100ms -- sh -c "trap '' TERM; sh worker.sh & $await; exit 124"`, "--fork", "--pid")
	if want := "cleaned up\nstatus 124\ncleaned up\nstatus 143\nstatus 124\n"; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
}
