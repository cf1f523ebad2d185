// Package durable writes files so that they survive a power failure.
package durable

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"holdfast/internal/platform/timing"
)

// SyncsDirs reports whether directories can be synced. On Windows the attempt fails with "Access is
// denied", and the file system journals directory changes instead.
const SyncsDirs = runtime.GOOS != "windows"

// SyncDir makes the entries of the directory at path durable. It does nothing on Windows; see
// [SyncsDirs].
func SyncDir(path string) error {
	if !SyncsDirs {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(Sync(dir), dir.Close())
}

// MkdirAll is like [os.MkdirAll], but also syncs the parent of each directory that it creates. It
// ignores a failed sync, because a parent may be writable without being readable.
func MkdirAll(path string, mode fs.FileMode) error {
	var parents []string
	for dir := filepath.Clean(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		parents = append(parents, filepath.Dir(dir))
	}
	if err := os.MkdirAll(path, mode); err != nil {
		return err
	}
	for _, parent := range parents {
		_ = SyncDir(parent)
	}
	return nil
}

// WriteFile atomically replaces the file at path with b; see [Replace].
func WriteFile(path string, b []byte) error {
	return Replace(path, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// Replace atomically replaces the file at path with the output of the write function. If that
// function fails, the file is unchanged. A power failure during the call leaves either the old or
// the new file. Once Replace has succeeded, the new file is durable. Calls for the same path must
// not run concurrently.
//
// If the process is killed during a call, the next call removes the temporary file that was left.
func Replace(path string, write func(io.Writer) error) error {
	// Remove temporary files left by some builds before 1.0, which used numbered names.
	unfinished, _ := filepath.Glob(path + ".[0-9]*")
	for _, name := range unfinished {
		os.Remove(name)
	}
	file, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if err = errors.Join(write(file), Sync(file), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

const retryInterval = 100 * time.Millisecond

// Retry calls the write function until it succeeds, and logs the first failure. If ctx is done
// first, Retry returns the last error.
func Retry(ctx context.Context, logger *slog.Logger, write func() error) error {
	for logged := false; ; logged = true {
		err := write()
		if err == nil {
			return nil
		}
		if !logged {
			logger.Error("cannot write to the disk; retrying until the write succeeds", "error", err)
		}
		if !timing.Sleep(ctx, retryInterval) {
			return err
		}
	}
}
