package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
)

// AddPermissionHint adds a hint to a file permission error. The hint suggests chgrp and chmod
// commands. Other errors are returned unchanged.
//
// Permission errors are common when root runs "holdfast cert" or "holdfast token" and the server
// runs as another user.
func AddPermissionHint(err error) error {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrPermission) || runtime.GOOS == "windows" {
		return err
	}
	u, unknown := user.Current()
	if unknown != nil {
		return err
	}
	group := u.Gid
	if g, err := user.LookupGroupId(u.Gid); err == nil {
		group = cmp.Or(g.Name, group)
	}
	paths := failed.Path
	if full, err := filepath.Abs(paths); err == nil {
		paths = full
	}
	if _, err := os.Stat(paths); errors.Is(err, fs.ErrPermission) {
		paths = filepath.Dir(paths) + " " + paths
	}
	return fmt.Errorf("%w; this process runs as user %s; to give its group read access, run chgrp %s %s && chmod g+rX %[4]s",
		err, u.Username, group, paths)
}
