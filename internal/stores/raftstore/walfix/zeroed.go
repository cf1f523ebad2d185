package walfix

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"
)

// zeroAhead is the number of bytes that are zeroed at a time. On a busy store about one write in
// twenty does the zeroing, and takes two to three times as long as the others.
const zeroAhead = 256 << 10

// maxZeroWrite is the size of the largest write of zeros. Linux may cache a larger write in a single
// large block of memory (a folio). Allocating that block and later updating small parts of it can
// take longer than the additional system calls.
const maxZeroWrite = 16 << 10

var zeros [maxZeroWrite]byte

// zeroedFiles is a file system that speeds up appends by filling each file with zeros ahead of the
// write position. The file contents are the same with or without it.
//
// raft-wal only preallocates space, so the first write to each block also has to update file system
// metadata. On ext4, appending and syncing 12 KB took 200 µs without zeroing and 145 µs with it.
type zeroedFiles struct{ types.VFS }

func (z zeroedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := z.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &zeroedFile{WritableFile: file, size: int64(size)}, nil
}

func (z zeroedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := z.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		file.Close()
		return nil, err
	}
	return &zeroedFile{WritableFile: file, size: info.Size()}, nil
}

// zeroedFile is a file that one goroutine writes sequentially.
type zeroedFile struct {
	types.WritableFile
	size  int64
	ready int64 // end of the region that contains data or explicit zeros
}

// WriteAt writes p at offset. The file must have no data beyond offset.
func (f *zeroedFile) WriteAt(p []byte, offset int64) (int, error) {
	if end := offset + int64(len(p)); end > f.ready {
		f.ready = min(f.size, (end/zeroAhead+1)*zeroAhead)
		f.zero(end, f.ready)
	}
	return f.WritableFile.WriteAt(p, offset)
}

// zero fills the file with zeros from the offset start up to, but not including, the offset end.
func (f *zeroedFile) zero(start, end int64) {
	for start < end {
		next := min(end, (start/maxZeroWrite+1)*maxZeroWrite)
		if _, err := f.WritableFile.WriteAt(zeros[:next-start], start); err != nil {
			return // zeroing is only an optimization; if the disk is failing, the real write reports it
		}
		start = next
	}
}
