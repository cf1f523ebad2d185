package disk

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
)

// Only damage is a reason to restore a backup.
func TestErrorNamesRemedy(t *testing.T) {
	for err, remedy := range map[error]string{
		errors.New("its checksum does not match"): "restore a backup",
		syscall.EIO:      "restore a backup",
		fs.ErrPermission: "chown -R ",
		syscall.EACCES:   "chown -R ",
		syscall.ENOSPC:   "free some space",
		errQuota:         "free some space",
		syscall.EROFS:    "make its disk writable",
		syscall.EMFILE:   "open files",
	} {
		got := Damaged("data", &os.PathError{Op: "open", Path: "x", Err: err}).Error()
		if !strings.Contains(got, remedy) || remedy != "restore a backup" && strings.Contains(got, "remove this node") {
			t.Errorf("%v: %s", err, got)
		}
	}
	for _, failure := range []error{syscall.EINVAL, syscall.EBADF} { // of folders that a host shares with a virtual machine
		failure := &os.PathError{Op: "sync", Path: "x", Err: failure}
		for _, got := range []error{Damaged("data", failure), unusable("data", "made", failure)} {
			if !strings.Contains(got.Error(), "disk of this machine") || strings.Contains(got.Error(), "backup") {
				t.Error(got)
			}
		}
	}
	if got := unusable("/srv/locks", "written", syscall.EROFS).Error(); !strings.HasSuffix(got, "needs the line ReadWritePaths=/srv/locks") {
		t.Error(got)
	}
	if got := lockError("data", errLocked).Error(); got != "the data directory data is in use by another process" {
		t.Error(got)
	}
	if got := lockError("data", syscall.ENOLCK).Error(); strings.Contains(got, "in use") || !strings.Contains(got, "ext4") {
		t.Error(got)
	}
}
