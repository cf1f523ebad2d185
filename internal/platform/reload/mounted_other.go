//go:build !unix

package reload

import "os"

func isUnlinked(os.FileInfo) bool { return false }
