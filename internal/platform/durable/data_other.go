//go:build !linux

package durable

import "os"

// Sync flushes a file or directory to disk. It is a variable so that tests can replace it.
var Sync = (*os.File).Sync

// SyncData flushes a file's content and size to disk. It is a variable so that tests can replace
// it.
var SyncData = (*os.File).Sync
