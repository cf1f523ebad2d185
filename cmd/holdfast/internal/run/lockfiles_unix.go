//go:build unix

package run

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
)

// lockDirPrefix is the path of the lock file directory, without the user ID that is appended to it.
// All of a user's processes must agree on the directory. It therefore does not depend on TMPDIR,
// XDG_RUNTIME_DIR or HOME, which often differ between a terminal, cron and an editor's shell.
const lockDirPrefix = "/tmp/holdfast-"

// envOuterFiles is the environment variable that lists the lock files held by enclosing runs.
const envOuterFiles = "HOLDFAST_LOCAL"

func outerFileNames() []string {
	return strings.FieldsFunc(os.Getenv(envOuterFiles), func(r rune) bool { return r == ':' })
}

// keyFile is the lock file for one key. Holdfast never deletes these files.
type keyFile struct {
	key string
	// name is a hash of the key. Keys that differ only in case thus get different files, even on a
	// case-insensitive file system.
	name string
	path string
	file *os.File
}

// localHolder is the JSON content of a lock file while it is locked exclusively.
type localHolder struct {
	Process int       `json:"process"`
	Command string    `json:"command"`
	Note    string    `json:"note,omitempty"`
	Since   time.Time `json:"since"`
}

// openLockFiles returns the lock files for the given keys, and the directory that contains them. It
// does not lock the files. They are sorted, so that all processes lock them in the same order and
// cannot deadlock.
//
// openLockFiles takes a shared lock on the directory to protect the files from systemd-tmpfiles.
// That program deletes old files even if they are locked, but it skips a locked directory.
func openLockFiles(keys []string) ([]*keyFile, *os.File, error) {
	dir := lockDirPrefix + strconv.Itoa(os.Getuid())
	var files []*keyFile
	for _, key := range keys {
		if err := holdfast.ValidKey(key); err != nil {
			return nil, nil, exit.UsageError("--key: " + connect.Message(err))
		}
		sum := sha256.Sum256([]byte(key))
		name := hex.EncodeToString(sum[:16])
		files = append(files, &keyFile{key: key, name: name, path: filepath.Join(dir, name)})
	}
	slices.SortFunc(files, func(a, b *keyFile) int { return strings.Compare(a.name, b.name) })
	locked, err := lockPath(dir, unix.LOCK_SH, func() (*os.File, error) {
		if err := ensurePrivateDir(dir); err != nil {
			return nil, err
		}
		return os.Open(dir)
	})
	return slices.CompactFunc(files, func(a, b *keyFile) bool { return a.name == b.name }), locked, err
}

// ensurePrivateDir creates dir if necessary, and verifies that only the current user can access it.
// The parent is world-writable, so another user could have created dir first.
func ensurePrivateDir(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(owner.Uid) != os.Getuid() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s must be a directory that this user owns and no other user can access (mode 0700)", dir)
	}
	return nil
}

// lock locks the file, and makes it inheritable by the command. The how argument is the operation
// for flock(2).
func (f *keyFile) lock(how int) (err error) {
	f.file, err = lockPath(f.path, how, func() (*os.File, error) { return os.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600) })
	return err
}

// lockPath opens the file at path with the given open function, locks the file, and makes it
// inheritable by the command. The how argument is the operation for flock(2). If the file is
// deleted while lockPath is waiting for the lock, lockPath starts over.
func lockPath(path string, how int, open func() (*os.File, error)) (*os.File, error) {
	for {
		file, err := open()
		if errors.Is(err, syscall.EROFS) {
			return nil, fmt.Errorf("%w; in a sandbox, --local needs write access to this path", err)
		}
		if err != nil {
			return nil, err
		}
		if err := flock(file, how); err != nil {
			return nil, errors.Join(err, file.Close())
		}
		locked, err := file.Stat()
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		if found, err := os.Stat(path); err == nil && os.SameFile(locked, found) {
			_, err := unix.FcntlInt(file.Fd(), unix.F_SETFD, 0)
			return file, err
		}
		file.Close()
	}
}

// unlock releases the lock, even for processes that inherited the file.
func (f *keyFile) unlock() {
	_ = f.write(nil)
	_ = unix.Flock(int(f.file.Fd()), unix.LOCK_UN)
	f.file.Close()
}

// write replaces the content of the file with holder. A nil holder empties the file.
func (f *keyFile) write(holder *localHolder) error {
	if err := f.file.Truncate(0); err != nil || holder == nil {
		return err
	}
	text, err := json.Marshal(holder)
	if err != nil {
		return err
	}
	_, err = f.file.WriteAt(text, 0)
	return err
}

// read returns the holder recorded in the file, if there is one.
func (f *keyFile) read() (holder localHolder, known bool) {
	file, err := os.Open(f.path)
	if err != nil {
		return holder, false
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	if err != nil {
		return holder, false
	}
	err = json.Unmarshal(text, &holder)
	return holder, err == nil
}

// flock calls flock(2), retrying on EINTR.
func flock(file *os.File, how int) error {
	for {
		if err := unix.Flock(int(file.Fd()), how); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
