package walfix

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// segmentFiler creates and opens the files of a log, which raft-wal calls segments.
//
// raft-wal v0.4.2 records a new file before it creates it. If the disk has no space for the file, the log accepts no more entries
// until it is reopened, or writes them to a file that is then deleted. So Create reports success even if it cannot create the
// file. The first entries then create it, and are refused until there is space.
type segmentFiler struct {
	types.SegmentFiler
	dir string
}

func (s segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail := &tailSegment{filer: s, info: info}
	tail.writer() // repeated with the first entries, if this fails
	return tail, nil
}

// RecoverTail opens the current file, to which entries are written.
func (s segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail := &tailSegment{filer: s, info: info}
	return tail, tail.open()
}

// Open opens a full file, and checks it first: raft-wal would return any data that its index
// points to, even if it is damaged.
func (s segmentFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	name := filepath.Join(s.dir, segment.FileName(info))
	complete, _, err := scan(name)
	if err != nil {
		return nil, err
	}
	if complete.index == 0 {
		return nil, errDamaged(name, complete.end)
	}
	return s.SegmentFiler.Open(info)
}

// create creates a file. After an error it removes the remains of the file, since the next attempt would otherwise fail.
func (s segmentFiler) create(info types.SegmentInfo) (types.SegmentWriter, error) {
	created, err := s.SegmentFiler.Create(info)
	if err != nil && !errors.Is(err, os.ErrExist) {
		s.SegmentFiler.Delete(info.BaseIndex, info.ID)
	}
	return created, err
}

// Delete deletes a file, which may never have been created.
func (s segmentFiler) Delete(base, id uint64) error {
	err := s.SegmentFiler.Delete(base, id)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// tailSegment is the current file, to which entries are written. It is empty until the disk has space to create it.
//
// It also repairs a seal that could not be written. Raft-wal seals the file before it drops entries from its end. In v0.4.2, a
// failed seal counts as written: a second attempt succeeds without writing, and the next start finds a damaged log; and the file
// refuses every further entry. So the next call removes the remains of the seal, and reopens the file.
type tailSegment struct {
	filer    segmentFiler
	info     types.SegmentInfo
	current  atomic.Pointer[types.SegmentWriter] // nil until the file is created
	replaced []types.SegmentWriter               // before current; readers may still use them
	unsealed bool                                // the last seal has failed
}

// writer returns the file to write to. Raft-wal writes from one goroutine at a time.
func (t *tailSegment) writer() (types.SegmentWriter, error) {
	current := t.current.Load()
	if current == nil {
		created, err := t.filer.create(t.info)
		if err == nil {
			t.current.Store(&created)
		}
		return created, err
	}
	if t.unsealed {
		if err := removeSeal(filepath.Join(t.filer.dir, segment.FileName(t.info))); err != nil {
			return nil, err
		}
		if err := t.open(); err != nil {
			return nil, err
		}
		t.replaced = append(t.replaced, *current)
		t.unsealed = false
	}
	return *t.current.Load(), nil
}

// open opens the file as it is on disk.
func (t *tailSegment) open() error {
	opened, err := t.filer.SegmentFiler.RecoverTail(t.info)
	if err == nil {
		t.current.Store(&opened)
	}
	return err
}

func (t *tailSegment) Append(entries []types.LogEntry) error {
	file, err := t.writer()
	if err != nil {
		return err
	}
	return file.Append(entries)
}

func (t *tailSegment) ForceSeal() (uint64, error) {
	file, err := t.writer()
	if err != nil {
		return 0, err
	}
	index, err := file.ForceSeal()
	t.unsealed = err != nil
	return index, err
}

func (t *tailSegment) Sealed() (bool, uint64, error) {
	if current := t.current.Load(); current != nil {
		return (*current).Sealed()
	}
	return false, 0, nil
}

func (t *tailSegment) LastIndex() uint64 {
	if current := t.current.Load(); current != nil {
		return (*current).LastIndex()
	}
	return 0
}

func (t *tailSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	if current := t.current.Load(); current != nil {
		return (*current).GetLog(index)
	}
	return nil, types.ErrNotFound
}

func (t *tailSegment) Close() error {
	var errs []error
	if current := t.current.Load(); current != nil {
		errs = append(errs, (*current).Close())
	}
	for _, file := range t.replaced {
		errs = append(errs, file.Close())
	}
	return errors.Join(errs...)
}

// removeSeal overwrites everything after the last entries of a file with zeros: their index,
// which may or may not be on disk.
func removeSeal(name string) error {
	complete, rest, err := scan(name)
	if err != nil {
		return err
	}
	end := complete.end
	if complete.index > 0 {
		end = complete.index - frameHeader
	}
	return zeroRange(name, end, complete.end-end+len(bytes.TrimRight(rest, "\x00")))
}
