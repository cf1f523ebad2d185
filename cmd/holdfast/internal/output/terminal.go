package output

import "os"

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

// StdoutIsTerminal reports whether stdout is a terminal.
func StdoutIsTerminal() bool { return IsTerminal(os.Stdout) }
