package reload

import (
	"os"
	"path/filepath"
	"strings"
)

// A container can bind-mount a single host file instead of its directory, with docker run -v
// FILE:FILE or subPath in Kubernetes. If that file is replaced on the host, the container keeps
// seeing the old, now unlinked file, so the change cannot be reloaded.

// MountedAlone returns the watched files that are themselves mount points. It returns nil on
// systems other than Linux.
func (f *Files) MountedAlone() []string {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil // not Linux
	}
	points := mountPoints(string(mounts))
	var alone []string
	for _, name := range f.names {
		path, err := filepath.Abs(name)
		if err == nil {
			path, err = filepath.EvalSymlinks(path)
		}
		if err == nil && points[path] {
			alone = append(alone, name)
		}
	}
	return alone
}

// mountPoints returns the paths of all mount points; see proc_pid_mountinfo(5).
func mountPoints(mountinfo string) map[string]bool {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	points := map[string]bool{}
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Fields(line); len(fields) > 4 {
			points[unescape.Replace(fields[4])] = true
		}
	}
	return points
}

// reportReplaced calls f.Replaced once for each file that is unlinked in both this poll and the
// previous one. A single poll proves nothing: it can overlap an atomic replacement of the file.
func (f *Files) reportReplaced(previous []os.FileInfo) {
	for i, info := range f.infos {
		replaced := isUnlinked(info) && isUnlinked(previous[i]) && os.SameFile(previous[i], info)
		if replaced && !f.reported[i] && f.Replaced != nil {
			f.Replaced(f.names[i])
		}
		f.mu.Lock()
		f.reported[i] = replaced
		f.mu.Unlock()
	}
}

// Stale returns the mounted files that have been replaced on the host. It may be called while
// [Files.Watch] runs.
func (f *Files) Stale() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var stale []string
	for i, replaced := range f.reported {
		if replaced {
			stale = append(stale, f.names[i])
		}
	}
	return stale
}
