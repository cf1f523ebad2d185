// Package pathlock converts file paths to lock keys, so that a lock on a directory excludes locks
// on everything inside it.
//
// An owner locks its path exclusively and each ancestor directory in shared mode. Two owners
// therefore conflict if their paths are equal or one is an ancestor of the other.
package pathlock

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast"
)

// Lock lists the keys that an owner must acquire in order to lock some paths in a directory tree.
type Lock struct {
	Keys  []holdfast.Ask // the paths, followed by their ancestors
	paths []string       // relative to the root
}

// New returns the lock for the given paths. The root argument is the key that stands for the whole
// tree, and the paths are relative to it.
//
// For a path that contains *, New locks the directory before the first wildcard. A path that lies
// inside another requested path is already covered, and is dropped.
func New(root string, paths []string) (Lock, error) {
	if root == "" {
		return Lock{}, holdfast.Invalid("path: the key of the root must not be empty")
	}
	if len(paths) == 0 {
		return Lock{}, holdfast.Invalid("path: at least one path is needed")
	}
	locked := map[string]bool{} // set of the requested paths, after cleaning
	var cleaned []string
	for _, path := range paths {
		clean, err := clean(path)
		if err != nil {
			return Lock{}, err
		}
		if !locked[clean] {
			locked[clean] = true
			cleaned = append(cleaned, clean)
		}
	}
	cleaned = slices.DeleteFunc(cleaned, func(path string) bool {
		return slices.ContainsFunc(directoriesAbove(path), func(directory string) bool { return locked[directory] })
	})

	root = strings.TrimRight(root, "/") + "/"
	l := Lock{paths: cleaned}
	for _, path := range cleaned {
		l.Keys = append(l.Keys, holdfast.Ask{Key: root + path})
	}
	shared := map[string]bool{}
	for _, path := range cleaned {
		for _, directory := range directoriesAbove(path) {
			if !shared[directory] {
				shared[directory] = true
				l.Keys = append(l.Keys, holdfast.Ask{Key: root + directory, Mode: holdfast.Shared})
			}
		}
	}
	return l, nil
}

// clean resolves empty, "." and ".." elements in path, and cuts it before the first element that
// contains a *. It returns "" for the root.
func clean(path string) (string, error) {
	if path == "" {
		return "", holdfast.Invalid(`path: must not be empty; "." is the whole tree`)
	}
	if path[0] == '/' {
		return "", holdfast.Invalid("path: %q must be relative to the root", path)
	}
	var parts []string
	wildcard := false
	for part := range strings.SplitSeq(path, "/") {
		switch {
		case part == "" || part == ".":
		case part == ".." && wildcard:
			return "", holdfast.Invalid(`path: %q has ".." after a *`, path)
		case part == ".." && len(parts) == 0:
			return "", holdfast.Invalid("path: %q leaves the root", path)
		case part == "..":
			parts = parts[:len(parts)-1]
		case wildcard || strings.Contains(part, "*"):
			wildcard = true
		default:
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, "/"), nil
}

// directoriesAbove returns the ancestors of path, from its parent up to the root.
func directoriesAbove(path string) (above []string) {
	for path != "" {
		path = path[:max(0, strings.LastIndexByte(path, '/'))]
		above = append(above, path)
	}
	return above
}

// maxNamed limits the length in bytes of the path list in a note. The first path is always
// included.
const maxNamed = 256

// Note returns the text to use as the lock's note. The note lists the locked paths, followed by the
// given purpose, if any.
func (l Lock) Note(purpose string) string {
	note := ""
	for i, path := range l.paths {
		path = cmp.Or(path, ".")
		if i > 0 && len(note)+len(path) > maxNamed {
			note += fmt.Sprintf(" and %d more", len(l.paths)-i)
			break
		}
		if i > 0 {
			note += ", "
		}
		note += path
	}
	if purpose != "" {
		note += ": " + purpose
	}
	return note
}
