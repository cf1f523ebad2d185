//go:build unix

package run

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
)

// hostPIDNamespace is the target of /proc/self/ns/pid outside containers and sandboxes. Linux
// hard-codes the number.
const hostPIDNamespace = "pid:[4026531836]"

// mayHavePrivateTmp reports whether this process may see a different /tmp from the rest of the
// machine, as in a Linux mount namespace. It returns false in a container that has nothing mounted
// at /tmp.
func mayHavePrivateTmp() bool {
	own, whole := tmpMount("self")
	machine, _ := tmpMount("1")
	processes, _ := os.Readlink("/proc/self/ns/pid")
	return own != "" && (machine != "" && own != machine ||
		strings.Contains(own, "/systemd-private-") || // systemd's PrivateTmp; detected even if PID 1 is hidden
		whole && processes != hostPIDNamespace || // a sandbox with its own /tmp and its own PID 1
		!isSharedTmp("/tmp"))
}

// isSharedTmp reports whether dir looks like a system-wide /tmp. It must be sticky and
// world-writable. If the current user is not root, dir must also belong to another user.
func isSharedTmp(dir string) bool {
	const mode = fs.ModeSticky | 0o777
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	return info.Mode()&mode == mode && ok && (os.Getuid() == 0 || int(owner.Uid) != os.Getuid())
}

// tmpMount identifies the directory that a process sees as /tmp. The process argument is a PID or
// "self".
//
// The source result consists of a device number and the directory's path on that device. It is ""
// if they are unknown. The second result is true if /tmp is an entire file system, and false if it
// is a subdirectory of a file system.
func tmpMount(process string) (source string, whole bool) {
	text, _ := os.ReadFile("/proc/" + process + "/mountinfo")
	found := ""
	for line := range strings.Lines(string(text)) {
		// The fields are mount ID, parent ID, device, root within the device, mount point, and so
		// on.
		switch fields := strings.Fields(line); {
		case len(fields) < 5:
		case fields[4] == "/tmp":
			source, found, whole = fields[2]+fields[3], fields[4], fields[3] == "/"
		case fields[4] == "/" && found != "/tmp":
			source = fields[2] + path.Join(fields[3], "tmp")
		}
	}
	return source, whole
}
