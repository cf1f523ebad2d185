package certs

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// location finds a file again after the program has changed its directory, or after a deployment has
// replaced links or deleted directories on the way to the file. Both of its names are absolute.
type location struct {
	// given is the name as the user wrote it. It is not cleaned, because that would change the
	// meaning of ".." after a symbolic link.
	given string
	// direct has no "..", so it stays valid if a directory in front of ".." is deleted.
	direct string
}

// locate returns the location of the file that name refers to now.
func locate(name string) location {
	if runtime.GOOS == "windows" {
		// Windows resolves ".." as text, and a name can be relative to a drive.
		if full, err := filepath.Abs(name); err == nil {
			name = full
		}
		return location{name, name}
	}
	if !filepath.IsAbs(name) {
		dir, err := os.Getwd()
		if err != nil {
			return location{name, name}
		}
		name = dir + "/" + name
	}
	return location{name, resolveDotDot(name)}
}

// current returns the name under which to read the file.
func (l location) current() string {
	if _, err := os.Stat(l.given); err != nil {
		return l.direct
	}
	return l.given
}

// resolveDotDot removes each ".." from an absolute name. It follows a symbolic link only if ".."
// leaves that link. All other links stay in the name, because a renewal may replace them.
func resolveDotDot(name string) string {
	for range 255 { // links can form a cycle
		before, after, found := strings.Cut(name, "/../")
		if !found {
			break
		}
		dir := filepath.Clean("/" + before)
		target, err := os.Readlink(dir)
		switch {
		case err != nil:
			name = filepath.Dir(dir) + "/" + after
		case filepath.IsAbs(target):
			name = target + "/../" + after
		default:
			name = filepath.Dir(dir) + "/" + target + "/../" + after
		}
	}
	return name
}
