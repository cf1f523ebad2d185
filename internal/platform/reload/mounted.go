package reload

import (
	"os"
	"path/filepath"
	"strings"
)

// A container may have a file of its host that was mounted alone, not with its directory: docker run -v FILE:FILE, or
// subPath in Kubernetes. If another file takes its place on the host, the container goes on to see the old one, which has
// no name there any more.

// MountedAlone returns the names of the files that are mount points. It returns nil except on Linux.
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

// reportReplaced reports files that have lost their last name since before.
func (f *Files) reportReplaced(before []os.FileInfo) {
	for i, info := range f.infos {
		if f.Replaced != nil && isUnlinked(info) && !(isUnlinked(before[i]) && os.SameFile(before[i], info)) {
			f.Replaced(f.names[i])
		}
	}
}
