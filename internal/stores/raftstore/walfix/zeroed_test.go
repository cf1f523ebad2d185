package walfix

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// piece is the offset and the length of a write.
type piece struct{ at, length int64 }

// recordedFiles record the writes to them.
type recordedFiles struct {
	types.VFS
	writes []piece // consecutive writes of zeros are recorded as one
	refuse bool    // reject writes of zeros

	zerosEnd     int64 // where the previous write ended, if it wrote zeros
	largestZeros int   // size of the largest write of zeros
}

func (n *recordedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := n.VFS.Create(dir, name, size)
	return &recordedFile{file, n}, err
}

func (n *recordedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := n.VFS.OpenWriter(dir, name)
	return &recordedFile{file, n}, err
}

type recordedFile struct {
	types.WritableFile
	files *recordedFiles
}

func (f *recordedFile) WriteAt(p []byte, offset int64) (int, error) {
	n := f.files
	onlyZeros := !bytes.ContainsFunc(p, func(r rune) bool { return r != 0 })
	if n.refuse && onlyZeros {
		return 0, errors.New("no zeros")
	}
	if onlyZeros && len(n.writes) > 0 && offset == n.zerosEnd {
		n.writes[len(n.writes)-1].length += int64(len(p))
	} else {
		n.writes = append(n.writes, piece{offset, int64(len(p))})
	}
	n.zerosEnd = 0
	if onlyZeros {
		n.zerosEnd, n.largestZeros = offset+int64(len(p)), max(n.largestZeros, len(p))
	}
	return f.WritableFile.WriteAt(p, offset)
}

// wantWrites checks which writes reach the disk for one write to the file.
func (n *recordedFiles) wantWrites(t *testing.T, file types.WritableFile, at, length int64, want ...piece) {
	t.Helper()
	n.writes = nil
	written, err := file.WriteAt(bytes.Repeat([]byte{1}, int(length)), at)
	if err != nil || int64(written) != length {
		t.Errorf("wrote %d: %v", written, err)
	}
	if !slices.Equal(n.writes, want) {
		t.Errorf("%d bytes at %d: wrote %v, not %v", length, at, n.writes, want)
	}
}

func TestLogIsFilledWithZerosAhead(t *testing.T) {
	dir := t.TempDir()
	files := &recordedFiles{VFS: fs.New()}
	const size = 2*zeroAhead + 100
	file, err := zeroedFiles{files}.Create(dir, "a", size)
	if err != nil {
		t.Fatal(err)
	}
	files.wantWrites(t, file, 0, 32, piece{32, zeroAhead - 32}, piece{0, 32})
	files.wantWrites(t, file, 32, 1000, piece{32, 1000})
	files.wantWrites(t, file, 1032, zeroAhead-1032, piece{1032, zeroAhead - 1032}) // up to the zeros' end
	files.wantWrites(t, file, zeroAhead, 1, piece{zeroAhead + 1, zeroAhead - 1}, piece{zeroAhead, 1})
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}

	// Opening the file removes the rest of a torn write after its end.
	if file, err = (zeroedFiles{files}).OpenWriter(dir, "a"); err != nil {
		t.Fatal(err)
	}
	files.wantWrites(t, file, 100, 200, piece{300, zeroAhead - 300}, piece{100, 200})
	want := slices.Concat(bytes.Repeat([]byte{1}, 300), make([]byte, zeroAhead-300), []byte{1}, make([]byte, zeroAhead-1))
	got, err := os.ReadFile(filepath.Join(dir, "a"))
	if err != nil || !bytes.Equal(got[:len(want)], want) {
		t.Errorf("the file holds something else: %v", err)
	}

	// The zeros end with the file, but the log may write beyond it.
	files.wantWrites(t, file, 2*zeroAhead-10, 20, piece{2*zeroAhead + 10, 90}, piece{2*zeroAhead - 10, 20})
	files.wantWrites(t, file, 2*zeroAhead+10, 90, piece{2*zeroAhead + 10, 90})
	files.wantWrites(t, file, size, 50, piece{size, 50})
	if files.largestZeros != maxZeroWrite {
		t.Errorf("the largest write of zeros had %d bytes; want %d", files.largestZeros, maxZeroWrite)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestLogDoesNotNeedZeros(t *testing.T) {
	files := &recordedFiles{VFS: fs.New(), refuse: true}
	file, err := zeroedFiles{files}.Create(t.TempDir(), "a", 10*zeroAhead)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	files.wantWrites(t, file, 0, 10, piece{0, 10})
	files.wantWrites(t, file, 10, 10, piece{10, 10})
}
