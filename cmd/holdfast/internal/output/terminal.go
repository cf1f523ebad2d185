package output

import (
	"os"

	"golang.org/x/term"
)

// IsTerminal reports whether file is a terminal. It treats any character device other than
// /dev/null as one.
func IsTerminal(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// Width returns the number of columns of a terminal. It returns 0 if file is not a terminal or its
// size is unknown.
func Width(file *os.File) int {
	width, _, err := term.GetSize(int(file.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// StdoutIsTerminal reports whether stdout is a terminal.
func StdoutIsTerminal() bool { return IsTerminal(os.Stdout) }
