package settings

import (
	"errors"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestFileWithoutPermissionSaysHowToReadIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "auth.json")
	err := AddPermissionHint(&fs.PathError{Op: "open", Path: path, Err: syscall.EACCES})
	if runtime.GOOS != "windows" && (!strings.Contains(err.Error(), "runs as user ") || !strings.HasSuffix(err.Error(), " && chmod g+rX "+path)) {
		t.Errorf("got %v, want the user and the command", err)
	}
	missing := &fs.PathError{Op: "open", Path: path, Err: syscall.ENOENT}
	if err := AddPermissionHint(missing); !errors.Is(err, fs.ErrNotExist) || err.Error() != missing.Error() {
		t.Errorf("got %v, want the error as it was", err)
	}
}
