//go:build unix

package run

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// startFile executes the file at path by calling the given start function. If the kernel rejects
// the file because it is a script without a "#!" line, startFile retries with /bin/sh. POSIX
// requires the same of execvp, so flock, timeout and env behave this way too.
func startFile(path string, args []string, start func(path string, args []string) error) error {
	err := start(path, args)
	if !errors.Is(err, syscall.ENOEXEC) || !isScript(readHead(path)) {
		return err
	}
	if withShell := start("/bin/sh", append([]string{"sh", path}, args[1:]...)); !errors.Is(withShell, fs.ErrNotExist) {
		return withShell
	}
	// /bin/sh does not exist, as in some container images, so return the original error.
	return err
}

// isScript reports whether a file can be passed to /bin/sh, judging by its first bytes. The file
// must be text and must not have a "#!" line.
func isScript(head []byte) bool {
	return !bytes.ContainsRune(head, 0) && !bytes.HasPrefix(bytes.TrimPrefix(head, byteOrderMark), []byte("#!"))
}

var byteOrderMark = []byte("\ufeff")

// readHead returns the first bytes of the file at path. If the file cannot be opened, it returns a
// NUL byte so that isScript rejects it.
func readHead(path string) []byte {
	file, err := os.Open(path)
	if err != nil {
		return []byte{0}
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 256))
	return head
}

// firstLineHint diagnoses the "#!" line of the named script, or returns "" if it finds no problem.
// The kernel reports a bad "#!" line misleadingly, as a missing file or a wrong executable format.
func firstLineHint(name string) string {
	path, err := exec.LookPath(name)
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(readHead(path)), "\n")
	interpreter, isScript := strings.CutPrefix(line, "#!")
	switch {
	case strings.HasPrefix(line, string(byteOrderMark)+"#!"):
		return "; it has a byte order mark before #!; save it as UTF-8 without a BOM"
	case isScript && strings.HasSuffix(line, "\r"):
		return "; its first line ends with a carriage return; save it with Unix line endings"
	case isScript:
		words := strings.Fields(interpreter)
		if len(words) > 0 {
			if _, err := os.Stat(words[0]); errors.Is(err, fs.ErrNotExist) {
				return fmt.Sprintf("; its first line names %s, which does not exist", words[0])
			}
		}
	}
	return ""
}
