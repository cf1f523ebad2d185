package walfix

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"holdfast/internal/platform/durable"
)

// logFiles returns the file system for the log's segments. raft-wal v0.4.2 syncs the directory
// after creating or deleting a file, which fails on Windows. On Windows, the returned file system
// therefore skips directory syncs.
func logFiles() types.VFS {
	if durable.SyncsDirs {
		return syncedFiles{fs.New()}
	}
	return unsyncedFiles{fs.New()}
}

// syncedFiles is a file system that makes the directory entries of new files durable. Each Sync of
// such a file also syncs its directory, until one directory sync has succeeded.
//
// raft-wal v0.4.2 syncs the directory only during the file's first Sync, even if that attempt
// fails. A power failure could then lose the whole file, including acknowledged entries.
type syncedFiles struct{ *fs.FS }

func (d syncedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := d.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &newFile{File: &file.(*fs.File).File, dir: dir}, nil
}

// OpenWriter opens a file created by a previous process, which may not have synced the directory.
func (d syncedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := d.FS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &newFile{File: file.(*os.File), dir: dir}, nil
}

// newFile is a file whose directory entry may not be durable yet.
type newFile struct {
	*os.File
	dir    string
	synced bool // dir has been synced
}

// Sync makes both the file's data and its directory entry durable.
func (f *newFile) Sync() error {
	if err := durable.SyncData(f.File); err != nil || f.synced {
		return err
	}
	err := durable.SyncDir(f.dir)
	f.synced = err == nil
	return err
}

// unsyncedFiles is a file system that never syncs directories.
type unsyncedFiles struct{ *fs.FS }

func (u unsyncedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := u.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &file.(*fs.File).File, nil
}

func (unsyncedFiles) Delete(dir, name string) error { return os.Remove(filepath.Join(dir, name)) }
