//go:build !unix

package admin

import (
	"io/fs"
	"os"
)

// copyOwner does nothing on systems where a file inherits its permissions from its directory.
func copyOwner(*os.File, fs.FileInfo) error { return nil }
