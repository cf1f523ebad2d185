package durable

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Sync calls fsync on a file or directory. It is a variable so that tests can replace it.
var Sync = func(file *os.File) error { return control(file, syscall.Fsync) }

// SyncData calls fdatasync, which flushes a file's content and size but not its modification time.
// On a journaling file system such as ext4, flushing that time would double the latency. It is a
// variable so that tests can replace it.
var SyncData = func(file *os.File) error {
	return control(file, func(fd int) error {
		if err := writeOut(fd); err != nil {
			return err
		}
		return syscall.Fdatasync(fd)
	})
}

// control calls the given sync function once with the file's descriptor. Unlike [os.File.Sync], it
// does not retry after EINTR, because a retry could hide lost data. A file system may report a
// failed writeback with any error code, including EINTR. The kernel reports that failure only once,
// so the retry would succeed.
func control(file *os.File, sync func(fd int) error) error {
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) { failed = sync(int(fd)) })
	if failed != nil {
		failed = &os.PathError{Op: "sync", Path: file.Name(), Err: failed}
	}
	return errors.Join(err, failed)
}

// writeOut sends a file's dirty pages to the disk without flushing the disk's cache.
//
// fdatasync would do this as its first step, but doing it separately turns one long system call
// into two short ones. When a call blocks for more than about 100 µs, the Go scheduler hands the
// goroutine's processor to another thread. On a fast disk, that handoff costs more than the rest of
// the call. Without writeOut, throughput drops by up to 25%.
//
// The caller must treat every error as a failed sync, even EPERM or EINVAL. The error could stand
// for a failed writeback, which fdatasync will not report again.
func writeOut(fd int) error {
	if !hasSyncFileRange() {
		return nil // the caller's fdatasync writes the pages itself
	}
	return syncFileRange(fd, 0, 0, writeAndWait)
}

const writeAndWait = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER

var syncFileRange = unix.SyncFileRange // replaced by tests

// hasSyncFileRange reports whether the sync_file_range system call exists and this container may
// use it. The test call passes an invalid descriptor, and expects EBADF. A test on a real file
// could swallow a writeback error, because the kernel reports such an error only once.
var hasSyncFileRange = sync.OnceValue(func() bool { return syncFileRange(-1, 0, 0, writeAndWait) == unix.EBADF })
